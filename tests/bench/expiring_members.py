"""A million set members with expiry times, beside a million such hash fields with a value of one byte."""

from collections.abc import Iterator
from typing import Final

from tests.support.processes import Node, wait_for

from .figures import Figure
from .measure import Plan, cpu_seconds, resident
from .modules import TIMEOUT, load

ELEMENTS: Final = 1_000_000
PER_REQUEST: Final = 20
#: By unit. A large set has the same tables as such a hash, so their memory is equal, apart from noise.
MOST: Final = {"s": 1.0, "MB": 1.02}


def _costs(elements: int, per_key: int, *, of_sets: bool) -> dict[tuple[str, str], float]:
    """The cost of each step, by its name and unit."""
    letter, adding, keyword = ("S", "SADDEX", "MEMBERS") if of_sets else ("H", "HSETEX", "FIELDS")
    costs = {}

    def requests(command: str, *options: str) -> Iterator[tuple[str | int, ...]]:
        value = ("1",) if command == "HSETEX" else ()
        for first in range(0, elements, PER_REQUEST):
            words = (word for number in range(first, first + PER_REQUEST) for word in (f"user:{number}", *value))
            yield (command, f"key:{first // per_key}", *options, keyword, PER_REQUEST, *words)

    with Node(save="") as node, node.client() as client:
        empty = resident(node)
        for step, words in {"add": (adding, "EX", "3600"), "read the times": (f"{letter}TTL",)}.items():
            before = cpu_seconds(node)
            load(node, requests(*words))
            costs[step, "s"] = cpu_seconds(node) - before
        costs["resident memory", "MB"] = (resident(node) - empty) / 1e6
        before = cpu_seconds(node)
        load(node, requests(f"{letter}EXPIRE", "1"))
        wait_for(lambda: client.must("DBSIZE") == 0, TIMEOUT, "all elements have expired")
        costs["shorten the times, and expire", "s"] = cpu_seconds(node) - before
    return costs


def figures(plan: Plan) -> Iterator[Figure]:
    """Measures both encodings, each type on a node of its own."""
    elements = plan.size(ELEMENTS)
    for shape, per_key in {"one key": elements, f"keys of {PER_REQUEST}": PER_REQUEST}.items():
        members, fields = (_costs(elements, per_key, of_sets=of_sets) for of_sets in (True, False))
        for (step, unit), cost in members.items():
            yield Figure(f"{shape}: {step}", unit, cost, fields[step, unit], MOST[unit])
