"""Turns a rule off, and shows that a simulation then fails."""

import os

from tests.sim.voter_world import Violation


def expect(condition, story):
    if not condition:
        raise Violation(story)


def disable(module, name, result):
    return lambda patch: patch.setattr(module, name, lambda *_, **__: result)


def histories(seed, count):
    if "HISTORIES" in os.environ:
        return range(seed, seed + int(os.environ["HISTORIES"]))
    return range(seed * 1000, seed * 1000 + count)
