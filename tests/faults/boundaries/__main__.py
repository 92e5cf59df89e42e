"""Tries every variant of every example, and exits with 1 if one fails."""

import re
import sys

import click

from .checking import MODES, examples, faults


@click.command()
@click.option("--mode", "modes", type=click.Choice(list(MODES)), multiple=True, default=list(MODES))
@click.option("--only", default="", metavar="REGEX", help="Only the commands or options whose names match.")
def main(modes: list[str], only: str) -> None:
    """Put edge values into every argument of every command."""
    failed = 0
    for mode in modes:
        chosen = [example for example in examples(mode) if re.search(only, example.name)]
        total, before = sum(1 for example in chosen for _ in example.variants()), failed
        for fault in faults(mode, ((example, words) for example in chosen for words in example.variants())):
            failed += 1
            print(fault, flush=True)
        print(f"{mode}: {total - failed + before} of {total} requests held", flush=True)
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
