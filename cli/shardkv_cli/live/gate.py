"""The one way from an import to the keys of its target. It sends no change to a key that somebody else has written."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Sequence
from typing import Final

from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot

from ..exits import Failure
from .changes import Name
from .imported_keys import State
from .permit import Permit
from .reading import steps_for, values_in
from .servers import Answer, RequestBatch, Servers, is_sound

#: The answer to a batch that was not sent, because it would have changed what somebody else has written.
OWN_DATA: Final[Answer] = [ReplyError("ERR somebody else has written this key on the target")]
#: So many of the keys that were changed last are remembered. A restart or a failover of the target can lose changes.
RECENT_MAX: Final = 100_000


class Gate:
    """Sends the changes of one shard."""

    def __init__(self, servers: Servers, permit: Permit) -> None:
        self._servers = servers
        self._permit = permit
        self.recent: OrderedDict[Name, None] = OrderedDict()  #: without the keys of a snapshot

    async def send(self, parcels: Sequence[RequestBatch], *, restores: bool = False) -> list[Answer]:
        """Send changes, and answer with OWN_DATA for those whose keys are not as the import has left them.
        ``restores``: they are a snapshot's keys, whose values do not depend on what the target has."""
        imported, lost = self._permit.imported, self._servers.lost_connections
        names = {name: None for parcel in parcels for name in parcel.names}
        unchecked = [name for name in names if imported.state(name) is not State.CHANGING]
        refused = {} if restores and self._permit.replace else await self._refusals(unchecked)
        if self._servers.lost_connections != lost:  # Another server may answer next.
            return [next(answer for answer in refused.values() if isinstance(answer, Failure))] * len(parcels)
        answers = [next((refused[name] for name in each.names if name in refused), None) for each in parcels]
        allowed = [parcel for parcel, answer in zip(parcels, answers, strict=True) if answer is None]
        changed = [name for parcel in allowed for name in parcel.names]
        imported.claim(changed)
        if not restores:
            self._remember(changed)
        replies = iter(await self._servers.send(allowed))
        return [next(replies) if answer is None else answer for answer in answers]

    async def _refusals(self, names: Sequence[Name]) -> dict[Name, Answer]:
        """OWN_DATA for each key that somebody else has written, and the error for each that cannot be read."""
        answers = await self._servers.send([RequestBatch(key_slot(name[1]), steps_for([name])) for name in names])
        refused: dict[Name, Answer] = {}
        for name, answer in zip(names, answers, strict=True):
            if not is_sound(answer):
                refused[name] = answer
            elif not self._permit.is_untouched(name, values_in(answer, [name])[name]):
                refused[name] = OWN_DATA
        return refused

    def _remember(self, names: Sequence[Name]) -> None:
        for name in names:
            self.recent[name] = None
            self.recent.move_to_end(name)
        while len(self.recent) > RECENT_MAX:
            self.recent.popitem(last=False)
