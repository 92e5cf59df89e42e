"""The compaction rules of time series, which a snapshot has and DUMP leaves out, and which change unnamed keys."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from shardkv.keyspace.slots import key_slot

from ..client import Reply
from .changes import Change, Name, Step, UnsupportedChange, shown
from .primary import Primary
from .reading import Value, module_prefix
from .servers import RequestBatch, Servers, is_sound

_SERIES: Final = module_prefix("TSDB-TYPE")
_CHANGE_SAMPLES: Final = frozenset(b"TS.ADD TS.MADD TS.INCRBY TS.DECRBY TS.DEL".split())


class Compactions:
    """Knows the destinations of the rules of the series that one shard has changed."""

    def __init__(self) -> None:
        self._destinations: dict[Name, list[Name]] = {}

    async def add_destinations(self, changes: Sequence[Change], target: Servers) -> list[Name]:
        """Add to the names of these changes the series that they will change through rules, and return those."""
        sampling = [each for each in changes if any(words[0].upper() in _CHANGE_SAMPLES for _, words in each.steps)]
        unknown = list({name for change in sampling for name in change.names} - self._destinations.keys())
        for name, reply in zip(unknown, await _infos(unknown, target), strict=True):
            if isinstance(reply, list):
                self._destinations[name] = [(name[0], rule[0]) for rule in _facts(reply).get(b"rules", ())]
        added: list[Name] = []
        for change in sampling:
            added += (more := [other for name in change.names for other in self._destinations.get(name, ())])
            change.names += more
        for change in changes if self._destinations else ():
            if any(words[0].upper() not in _CHANGE_SAMPLES for _, words in change.steps):  # It may change a rule.
                for name in change.names:
                    self._destinations.pop(name, None)
        return added


async def _infos(names: Sequence[Name], target: Servers) -> list[Reply]:
    answers = await target.send([RequestBatch(key_slot(key), [(index, [b"TS.INFO", key])]) for index, key in names])
    return [answer[0] if isinstance(answer, list) else None for answer in answers]


def _facts(reply: Reply) -> dict[Reply, Any]:
    """The fields of a reply to TS.INFO."""
    return dict(zip(reply[::2], reply[1::2], strict=True)) if isinstance(reply, list) else {}


async def refuse_losing_rules(values: Mapping[Name, Value | None], source: Primary, target: Servers) -> None:
    """Raises UnsupportedChange if one of these values, which are about to be restored, is a series with a rule."""
    names = [name for name, value in values.items() if value is not None and value.payload.startswith(_SERIES)]
    if not names:
        return
    steps: list[Step] = [(database, [b"TS.INFO", key]) for database, key in names]
    answer = await source.call(*steps)  # The source's user need not have this command.
    replies = answer if is_sound(answer) else await _infos(names, target)
    for name, reply in zip(names, replies, strict=True):
        facts = _facts(reply)
        if facts.get(b"rules") or facts.get(b"sourceKey"):
            raise UnsupportedChange(
                f"the time series {shown(name)} has changed while the import copied or did not run, and would lose "
                "its compaction rule. Stop the writes to such series first"
            )
