"""A churn of all types: does resident memory after each FLUSHALL stay level?

``python -m tests.bench.churn --minutes 30``. Each round fills a node with the example requests of the boundary tests,
valid and invalid, alone and in transactions, from changing clients, takes a snapshot and flushes. Before that,
``library_memory.py`` compares resident with counted memory.
"""

import re
import sys
import time
from random import Random
from statistics import median

import click

from tests.faults.boundaries.cases import KEYS, Request, command_examples
from tests.support.processes import Node, wait_for
from tests.support.wire import Client

from . import library_memory
from .figures import as_markdown

#: Examples in one round, and from one connection.
ROUND = 500
BATCH = 50
#: The allowed growth from the second to the last quarter of the rounds. The first one warms up code and caches.
MOST_GROWTH = 1.05
_INDEXES = (b"idx", b"jdx", b"newidx")
_WAITS = re.compile(r"B[LRZ]|XREAD|TS\.READ|WATCH|FLUSH")
_CLIENT_STATES = ([], [["CLIENT", "TRACKING", "ON"]], [["AUTH", "limited", "any"]], [["SELECT", 3]])


def _renamed(words: Request, number: int) -> Request:
    """The request with keys of its own. Indexes are shared."""
    return [
        b"%b:%d" % (word, number) if at and word.decode("latin-1") in KEYS and word not in _INDEXES else word
        for at, word in enumerate(words)
    ]


def _batch(rng: Random) -> list[Request]:
    requests: list[Request] = []
    for example in rng.choices([example for example in command_examples() if example.setup], k=BATCH):
        number, words = rng.randrange(ROUND), example.words
        if rng.random() < 0.2:
            words[rng.randrange(1, len(words))] = b"x" * rng.choice((1, 2000))
        queued = rng.random() < 0.3 or _WAITS.match(example.name)
        body = [[b"MULTI"], words, [b"EXEC"]] if queued else [words]
        requests += (_renamed(request, number) for request in (*example.setup, *body, *example.use[:4]))
    return requests


def _field(client: Client, section: str, name: str) -> int:
    return int(re.findall(rf"\b{name}:(\d+)", client("INFO", section).decode())[0])


def one_round(node: Node, rng: Random, share: float) -> int:
    """Returns the resident bytes after the flush. ``share``: the part of the time in which the node has work."""
    for _ in range(ROUND // BATCH):
        started = node.cpu_seconds()
        with node.client(timeout=120) as client:
            client.pipeline([*rng.choice(_CLIENT_STATES), *_batch(rng)])
        time.sleep((node.cpu_seconds() - started) * (1 / share - 1))
    with node.client(timeout=120) as client:
        client.must("BGSAVE", "SCHEDULE")
        wait_for(lambda: not _field(client, "persistence", "rdb_bgsave_in_progress"), 120)
        client.must("FLUSHALL")
        wait_for(lambda: not _field(client, "memory", "lazyfree_pending_objects"), 120)
        return _field(client, "memory", "used_memory_rss")


@click.command()
@click.option("--minutes", default=30.0, show_default=True)
@click.option("--share", default=1.0, type=click.FloatRange(0.01, 1), help="The most CPU that the node gets, in cores.")
@click.option("--seed", default=0, show_default=True)
def main(minutes: float, share: float, seed: int) -> None:
    """Churn all types, and compare the resident memory of early and late rounds."""
    figures = [figure for name in library_memory.CASES for figure in library_memory.measure(name)]
    print(as_markdown("churn", figures), flush=True)
    rng, sizes, end = Random(seed), [], time.monotonic() + 60 * minutes
    with Node(save="", user=("limited", "on", "nopass", "~*", "+@all", "-keys")) as node:
        while time.monotonic() < end or len(sizes) < 4:
            sizes.append(one_round(node, rng, share))
            print(f"round {len(sizes)}: {sizes[-1] / 2**20:.1f} MB", flush=True)
        with node.client() as client:
            commands = _field(client, "stats", "total_commands_processed")
    quarter = len(sizes) // 4
    early, late = median(sizes[quarter : 2 * quarter]), median(sizes[-quarter:])
    print(f"{commands} commands: {early / 2**20:.1f} MB in the second quarter, {late / 2**20:.1f} MB in the last")
    sys.exit(late > MOST_GROWTH * early or any(figure.verdict("churn") for figure in figures))


if __name__ == "__main__":
    main()
