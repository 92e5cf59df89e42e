"""Run the whole search, or a part of it, and print each case that breaks the promise."""

import gc
import multiprocessing
import re
import secrets
import sys
from functools import partial
from itertools import product
from math import inf
from random import Random

import click

from tests.sim.outages import search

#: With more than three shards, the search runs only this many cases.
LARGE_SAMPLE = 40


class Forks:
    """Runs each case in a fork of one healthy world, because building that takes longer than the case."""

    world = None

    def __init__(self, world, processes):
        Forks.world, self.processes = world, processes
        gc.freeze()

    def map(self, function, cases):
        with multiprocessing.get_context("fork").Pool(self.processes, maxtasksperchild=1) as pool:
            yield from zip(cases, pool.imap(partial(self._call, function), cases), strict=True)

    @staticmethod
    def _call(function, case):
        try:
            return function(case, Forks.world)
        except AssertionError as error:
            return f"an invariant is broken: {error!r}"


def list_cases(forks, stories, with_pairs, count):
    for story, events in list(forks.map(search.count_events, stories)):
        yield from search.single_faults(story, events, count)
        firsts = search.first_of_pairs(story, events) * with_pairs
        for first, changes in forks.map(search.count_changes, [each for each in firsts if search.is_paired(each)]):
            yield from search.pairs(first, changes, count)


def print_logs(case):
    world = search.healthy_world(case)
    began, names = world.now, {world.id(name): name for name in world.hosts}

    def hear(host, line):
        text = re.sub(r"[0-9a-f]{40}( \(\))?", lambda found: names.get(found[0][:40], "a new node"), line.text)
        print(f"{world.now - began:7.3f} {host.name} {text}")

    world.heard = hear
    violation = search.find_violation(case, world)
    print(f"{world.now - began:7.3f} {violation or 'The promise holds.'}")


@click.command(help=__doc__)
@click.option("--seed", type=int, default=lambda: secrets.randbelow(10**6), help="By default random.")
@click.option("--durability", type=click.Choice(["quorum", "local"]), multiple=True, default=["quorum", "local"])
@click.option("--shards", "shard_counts", type=int, multiple=True, default=[1, 3, 10])
@click.option("--pairs/--no-pairs", "with_pairs", default=True, help="Also run pairs of faults.")
@click.option("--events", default=1, help="Let each fault strike at this many events of a story; 0: at all.")
@click.option("--only", default="", help="Run the cases that match this regular expression.")
@click.option("--sample", type=int, help="Run this many random cases for each size and durability.")
@click.option("--processes", type=int)
@click.option("--replay", help="Print the logs of one case.")
def main(seed, durability, shard_counts, with_pairs, events, only, sample, processes, replay):
    if replay:
        print_logs(search.Case.parse(replay))
        return
    violations = 0
    for shards, each in product(shard_counts, durability):
        stories = search.stories(seed, each, shards)
        forks = Forks(search.healthy_world(stories[0]), processes)
        cases = [case for case in list_cases(forks, stories, with_pairs, events or inf) if re.search(only, str(case))]
        Random(seed).shuffle(cases)
        cases = cases[: sample or (LARGE_SAMPLE if shards > 3 else None)]
        pairs = sum(bool(case.second) for case in cases)
        print(f"{shards} shard(s), durability {each}: {len(cases)} cases, {pairs} of them pairs", flush=True)
        for case, violation in forks.map(search.find_violation, cases):
            if violation:
                violations += 1
                print(f"{case}: {violation}", flush=True)
    print(f"{violations} cases break the promise")
    sys.exit(bool(violations))


main()
