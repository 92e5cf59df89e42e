"""``python -m tests.faults.crossings [--seed N] [--minutes M] [SCENE ...]``: the scenes in random order."""

import argparse
import secrets
import time

from .run import Run
from .scenes import SCENES, play


def main() -> None:
    """Play scenes until the time is over, or one fails."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=secrets.randbits(32))
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("scenes", nargs="*", metavar="SCENE", help=f"of {', '.join(SCENES)}")
    chosen = parser.parse_args()
    if unknown := set(chosen.scenes) - set(SCENES):
        parser.error(f"unknown scenes: {', '.join(sorted(unknown))}")
    print(f"--seed {chosen.seed}", flush=True)
    with Run(chosen.seed) as run:
        names, end, held = chosen.scenes or list(SCENES), time.monotonic() + 60 * chosen.minutes, 0
        while time.monotonic() < end:
            for name in run.rng.sample(names, len(names)):
                print(name, end=" ", flush=True)
                began = time.monotonic()
                play(run, name)
                held += 1
                print(f"held ({time.monotonic() - began:.1f} s)", flush=True)
        print(f"{held} scenes held, with {run.writes} writes")


if __name__ == "__main__":
    main()
