"""Keeps an import from dropping the compaction rules of time series, which a snapshot has and DUMP leaves out."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from shardkv.keyspace.slots import key_slot

from ..exits import Failure
from .changes import Name, Step, UnsupportedChange, shown
from .primary import Primary
from .reading import Value, module_prefix
from .servers import RequestBatch, Servers, error_in

_SERIES: Final = module_prefix("TSDB-TYPE")


async def refuse_losing_rules(values: Mapping[Name, Value | None], source: Primary, target: Servers) -> None:
    """Raises UnsupportedChange if one of these values, which are about to be restored, is a series with a rule."""
    names = [name for name, value in values.items() if value is not None and value.payload.startswith(_SERIES)]
    if not names:
        return
    steps: list[Step] = [(database, [b"TS.INFO", key]) for database, key in names]
    replies = await source.call(*steps)
    if isinstance(replies, Failure) or error_in(replies):  # the source's user need not have this command
        answers = await target.send([RequestBatch(key_slot(step[1][1]), [step]) for step in steps])
        replies = [answer[0] if isinstance(answer, list) else None for answer in answers]
    for name, reply in zip(names, replies, strict=True):
        facts = dict(zip(reply[::2], reply[1::2], strict=True)) if isinstance(reply, list) else {}
        if facts.get(b"rules") or facts.get(b"sourceKey"):
            raise UnsupportedChange(
                f"the time series {shown(name)} has changed while the import copied or did not run, and would lose "
                "its compaction rule. Stop the writes to such series first"
            )
