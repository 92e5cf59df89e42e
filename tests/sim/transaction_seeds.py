"""The seeds for the simulations of transactions."""

import os


def seeds(seed: int, count: int) -> range:
    if "HISTORIES" in os.environ:
        return range(seed, seed + int(os.environ["HISTORIES"]))
    return range(seed * 10_000, seed * 10_000 + count)
