"""Runs the deadlines, short benchmarks and the real cluster clients on this version and on the last release.

Fails if this version is worse by more than the noise. It also fails if this version misses a deadline or harms a
client, because the last release may have had the same fault.
"""

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from tests.bench.__main__ import TABLES
from tests.bench.figures import Figure, as_markdown
from tests.projects.clients import __main__ as clients
from tests.support.debian_packages import Failed
from tests.support.processes import TESTED_PYTHON

from .released import LAST, ROOT, install

DEADLINES: Final = "deadlines"
CLIENTS: Final = "clients"
SHORT_TABLES: Final = ("speed", "sweep", "scripts", "memory", "snapshots", "rest", "safe-writes", "waitaof")
PARTS: Final = (DEADLINES, *SHORT_TABLES, CLIENTS)
#: Other load on the machine seldom hits the same figure this many times in a row, and a regression always does.
ATTEMPTS: Final = 3

#: Takes the Python in which a version is installed, and returns the figures of one table by name.
Measure = Callable[[Path], dict[str, Figure]]


def measurer(table: str) -> Measure:
    def measure(python: Path) -> dict[str, Figure]:
        words = [sys.executable, "-m", "tests.bench", f"--{table}", "--quick", "--rounds", "3", "--json"]
        environment = os.environ | {TESTED_PYTHON: str(python)}
        done = subprocess.run(words, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
        if done.returncode:
            raise Failed(f"--{table} has failed with {python}:\n{done.stderr}")
        return {each["name"]: Figure(**each) for each in json.loads(done.stdout)["tables"][table]}

    return measure


def worse_figures(table: str, measure: Measure, ours: Path, last: Path) -> list[str]:
    """The names of the figures that are worse in every attempt. The versions take turns in going first."""
    suspects: set[str] | None = None
    for attempt in range(ATTEMPTS):
        taken = {python: measure(python) for python in (ours, last)[:: -1 if attempt % 2 else 1]}
        pairs = [(mine, taken[last][name]) for name, mine in taken[ours].items() if name in taken[last]]
        pairs = [(mine, other) for mine, other in pairs if suspects is None or mine.name in suspects]
        rows = [replace(mine, theirs=other.ours, most=None, least=None) for mine, other in pairs]
        print(as_markdown(table, rows), end="\n\n", flush=True)
        suspects = {
            mine.name
            for mine, other in pairs
            if mine.is_worse_than(other) or (table == DEADLINES and mine.verdict(table) == "worse")
        }
        if not suspects:
            break
    return sorted(suspects or ())


def _faults(parts: Sequence[str], last: Path) -> Iterator[str]:
    for part in parts:
        print(f"{part}, compared with {LAST.version}", flush=True)
        if part != CLIENTS:
            yield from (f"{part}: {name}" for name in worse_figures(part, measurer(part), Path(sys.executable), last))
        elif clients.main(["--beside", str(last), "--setup", "one replica"]):
            yield f"{part}: see the lines below their table"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.released.beside_last", description=__doc__)
    add = parser.add_argument
    add("--only", action="append", choices=[CLIENTS, *TABLES], metavar="PART", help="clients, or a table of make bench")
    add("--folder", type=Path, default=Path.home() / ".cache/shardkv-releases", help="for the build of the release")
    chosen = parser.parse_args()
    try:
        faults = list(_faults(chosen.only or PARTS, install(LAST, chosen.folder.resolve())))
    except Failed as failure:
        sys.exit(str(failure))
    print(*[f"worse: {fault}" for fault in faults] or [f"nothing is worse than in {LAST.version}"], sep="\n")
    return int(bool(faults))


if __name__ == "__main__":
    sys.exit(main())
