"""Runs real cluster clients and queue workers through a rolling restart, a failover, a reshard, add-host, remove-host
and a killed host, on shardkv and on Redis 8.8. Fails if shardkv harms a client more than docs/clients.md says."""

import argparse
import shutil
import sys
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from tests.support.debian_packages import Failed

from .changes import STEPS, faults, play_both, table
from .cluster_libraries import CLUSTER_LIBRARIES
from .clusters import SETUPS


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.projects.clients", description=__doc__)
    parser.add_argument("--client", action="append", choices=CLUSTER_LIBRARIES, help="only this one")
    parser.add_argument("--setup", action="append", choices=SETUPS, help="only this one")
    parser.add_argument("--step", action="append", choices=STEPS, help="only this one")
    parser.add_argument("--beside", type=Path, metavar="PYTHON", help="compare with its shardkv, and not with Redis")
    parser.add_argument("--verbose", action="store_true", help="print each kind of error")
    parser.add_argument(
        "--folder", type=Path, default=Path.home() / ".cache/shardkv-projects/clients", help="for downloads and logs"
    )
    chosen, found = parser.parse_args(words), []
    other_server = "the release" if chosen.beside else "Redis"
    (folder := chosen.folder.resolve()).mkdir(parents=True, exist_ok=True)
    try:
        programs = {name: CLUSTER_LIBRARIES[name](folder) for name in chosen.client or CLUSTER_LIBRARIES}
    except Failed as failure:
        parser.error(f"a client library could not be installed: {failure}")
    for name in chosen.setup or SETUPS:
        shutil.rmtree(logs := folder / "clusters" / name.replace(" ", "-"), ignore_errors=True)
        logs.mkdir(parents=True)
        print(f"\n{name}, with logs in {logs}", flush=True)
        outcomes = play_both(SETUPS[name], programs, chosen.step or list(STEPS), logs, chosen.beside)
        print(*table(programs, *outcomes, other_server), sep="\n", flush=True)
        for server, outcome in zip(("shardkv", other_server), outcomes, strict=True) if chosen.verbose else ():
            for harm, count in Counter(outcome.harm).items():
                print(f"  {server}: {count} x {', '.join(harm)}")
        found += [f"{name}: {fault}" for fault in faults(*outcomes, other_server)]
    print("", *found or ["shardkv has harmed no client more than the manual says"], sep="\n")
    return int(bool(found))


if __name__ == "__main__":
    sys.exit(main())
