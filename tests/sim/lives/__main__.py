"""``python -m tests.sim.lives``: run lives with consecutive seeds, and count the rare branches that they reach."""

import gc
import secrets
import sys
import time
import traceback
from collections import Counter
from itertools import count

import click

from tests.sim.lives.branches import BRANCHES
from tests.sim.lives.life import Life, setup_of
from tests.sim.lives.small_life import SmallLife
from tests.sim.voter_world import Violation

REPLAYED_STEPS = 25
#: The large lives get this share of the CPU time.
LARGE_SHARE = 0.25
FLAGS = {Life: "", SmallLife: " --small"}


def run(kind, seed, *, with_logs):
    """Return the world of a life, and whether it has failed."""
    life, failure = kind(seed, setup_of(seed)), ""
    try:
        life.live()
    except Violation as violation:
        failure = str(violation)
    except Exception:
        failure = traceback.format_exc(limit=-4)
    if failure or with_logs:
        story = life.world.story(with_logs=with_logs)
        print(life.world.shape, *(story if with_logs else story[-REPLAYED_STEPS:]), sep="\n")
    if failure:
        print(f"FAILED {seed} at {life.world.now - life.world.began:.2f} s: {failure}")
        print(f'To replay it: make lives ARGS="--seed {seed}{FLAGS[kind]} --replay"\n', flush=True)
    return life.world, bool(failure)


@click.command(help=__doc__)
@click.option("--seed", type=int, default=lambda: secrets.randbelow(10**9), help="The first seed; by default random.")
@click.option("--minutes", type=float, default=10.0, show_default=True)
@click.option("--replay", is_flag=True, help="Run only one life, and print all that its nodes log.")
@click.option("--small", is_flag=True, help="Run only small lives.")
def main(seed, minutes, replay, small):
    chosen = SmallLife if small else None
    if replay:
        sys.exit(run(chosen or Life, seed, with_logs=True)[1])
    gc.set_threshold(100_000)
    end, reached, faults, failures, large_seconds = time.monotonic() + 60 * minutes, Counter(), Counter(), 0, 0.0
    for last in count(seed):
        began = time.process_time()
        kind = chosen or (SmallLife if large_seconds > LARGE_SHARE * began else Life)
        world, has_failed = run(kind, last, with_logs=False)
        large_seconds += time.process_time() - began if kind is Life else 0
        reached, faults, failures = reached + world.reached, faults + world.faults, failures + has_failed
        if time.monotonic() >= end:
            break
    for branch in BRANCHES:
        print(f"{reached[branch] or 'NEVER':>8}  {branch}")
    print(f"{faults.total()} faults:", ", ".join(f"{number} {kind}" for kind, number in faults.most_common()))
    print(f"{last + 1 - seed} lives (seeds {seed} to {last}) in {time.process_time():.0f} s of CPU: {failures} failed")
    sys.exit(bool(failures))


if __name__ == "__main__":
    main()
