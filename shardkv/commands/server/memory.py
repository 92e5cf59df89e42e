"""MEMORY: memory usage reports."""

from typing import Any, Final

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import integer, key, maybe
from ...declaration.reach import Reach
from ...declaration.spec import command, container
from ...errors import SyntaxFault
from ...keyspace.size_estimate import weight
from ...keyspace.slots import key_slot
from ...resp.numbers import parse_int
from ...resp.replies import OK, Simple, Verbatim
from ...state.context import Context
from ...values import heap
from .info.memory import memory_report

_SINCE: Final = "4.0.0"
_ALL_SHARDS: Final = ("nondeterministic_output", "request_policy:all_shards", "response_policy:special")
#: Default for SAMPLES.
_SAMPLES: Final = 5
#: MEMORY DOCTOR gives no advice below this size.
_TINY: Final = 16 * 1024 * 1024

container("MEMORY", group="server", since=_SINCE, doc="A container for memory usage commands.")


@command(
    "MEMORY USAGE",
    key("key", KeyUse.RO),
    maybe(integer("count", token="SAMPLES")),
    flags=Flags.READONLY,
    group="server",
    since=_SINCE,
    complexity="O(N) where N is the number of samples",
    raw=True,  # options may repeat, and are parsed before the key is looked up
)
def memory_usage(ctx: Context, words: list[bytes]) -> int | None:
    """Returns the bytes that a key counts for in used_memory. SAMPLES is how many elements a module's type may base its
    estimate on (0: all).
    """
    samples = _SAMPLES
    for place in range(3, len(words), 2):
        if words[place].upper() != b"SAMPLES" or place + 1 == len(words):
            raise SyntaxFault
        samples = parse_int(words[place + 1])
        if samples < 0:
            raise SyntaxFault
    name = words[2]
    held = ctx.glance(name)
    if held is None:
        return None
    embedded = ctx.db.values[key_slot(name)].embedded_weight(name)
    return embedded or weight(name, held, expires=ctx.db.expiry(name) is not None, samples=samples or None)


@command("MEMORY STATS", group="server", since=_SINCE, tips=_ALL_SHARDS)
def memory_stats(ctx: Context) -> dict[bytes, Any]:
    """Returns a breakdown of the node's memory usage."""
    return memory_report(ctx)


@command("MEMORY DOCTOR", group="server", since=_SINCE, tips=_ALL_SHARDS)
def memory_doctor(ctx: Context) -> Verbatim:
    """Returns a readable report on memory problems."""
    return Verbatim(_advice(memory_report(ctx)).encode())


def _advice(stats: dict[bytes, Any]) -> str:
    used, peak, clients = stats[b"total.allocated"], stats[b"peak.allocated"], stats[b"clients.normal"]
    if used - stats[b"startup.allocated"] < _TINY:
        return "This node has too little data for a memory report.\n"
    found = []
    if peak > used * 3 // 2:
        found.append(
            f"Peak memory was {peak / used:.1f} times the current usage. Fragmentation can keep freed memory from "
            "returning to the system; MEMORY PURGE releases what it can."
        )
    if clients > used // 4:
        found.append("Client buffers use more than a quarter of the memory; see omem and qbuf in CLIENT LIST.")
    return "\n".join(found) + "\n" if found else "No memory problems found.\n"


@command("MEMORY MALLOC-STATS", group="server", since=_SINCE, tips=_ALL_SHARDS)
def memory_malloc_stats(ctx: Context) -> Verbatim:
    """Returns allocator statistics."""
    figures = {"allocator": heap.ALLOCATOR, **heap.figures()._asdict()}
    return Verbatim("".join(f"{name}: {value}\n" for name, value in figures.items()).encode())


@command(
    "MEMORY PURGE",
    group="server",
    reach=Reach.EACH_SHARD,
    since=_SINCE,
    tips=("request_policy:all_shards", "response_policy:all_succeeded"),
)
def memory_purge(ctx: Context) -> Simple:
    """Releases free memory to the operating system."""
    ctx.world.purge_memory()
    return OK
