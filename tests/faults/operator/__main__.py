"""``python -m tests.faults.operator [--seed N] [--seeds COUNT] [--verbose]``. Exits with 1 if a seed fails."""

import argparse
import random
import shutil
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path

from tests.support.namespaces import why_not

from .hosts import site
from .troubles import live_through


def main() -> int:
    """Runs the seeds, and prints a line for each. For one that fails, it prints all steps and keeps the logs."""
    parser = argparse.ArgumentParser(prog="python -m tests.faults.operator", description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="the first one (a new one)")
    parser.add_argument("--seeds", type=int, default=10, help="how many (10)")
    parser.add_argument("--verbose", action="store_true", help="print all steps of every seed")
    chosen = parser.parse_args()
    if why_not():
        print(f"left out: {why_not()}")
        return 0
    failed = 0
    with site() as hosts:
        for seed in range(chosen.seed, chosen.seed + chosen.seeds):
            folder, story, began = Path(tempfile.mkdtemp(prefix="shardkv-operator-")), [], time.monotonic()
            try:
                commands = live_through(hosts, folder, seed, story.append)
            except AssertionError, OSError:
                failed += 1
                print(*story, traceback.format_exc(), f"FAILED: {story[0]}; see {folder}", sep="\n", flush=True)
                continue
            shutil.rmtree(folder)
            result = f"{story[0]}: healthy after {commands} command(s) and {time.monotonic() - began:.0f} s"
            print(*story * chosen.verbose, result, sep="\n", flush=True)
    return int(failed > 0)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the nodes end as well
    sys.exit(main())
