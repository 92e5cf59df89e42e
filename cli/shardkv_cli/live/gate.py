"""The one way from an import to the keys of its target. It sends no change to a key that somebody else has written."""

from collections import OrderedDict
from collections.abc import Mapping, Sequence
from itertools import compress
from typing import Final

from shardkv.errors import ReplyError

from .bulk import read_names, read_times
from .changes import Name, by_database
from .imported_keys import State
from .permit import Permit
from .read_limit import KEYS_MAX
from .reading import GONE
from .servers import CONNECTION_LOST, Answer, RequestBatch, Servers, answer_of, is_sound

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

    async def send(self, batches: Sequence[RequestBatch]) -> list[Answer]:
        """Send changes, and answer with OWN_DATA for those whose keys are not as the import has left them."""
        imported, lost = self._permit.imported, self._servers.lost_connections
        names = {name: None for batch in batches for name in batch.names}
        refused = await self._refusals(by_database(names))
        if self._servers.lost_connections != lost:  # Another server may answer next.
            return [CONNECTION_LOST] * len(batches)
        answers = [next((refused[name] for name in each.names if name in refused), None) for each in batches]
        allowed = [batch for batch, answer in zip(batches, answers, strict=True) if answer is None]
        changed = [name for batch in allowed for name in batch.names]
        imported.claim(changed)
        self._remember(changed)
        replies = iter(await self._servers.send(allowed))
        return [next(replies) if answer is None else answer for answer in answers]

    async def restore(self, database: int, keys: list[bytes], requests: list[bytes]) -> dict[bytes, Answer]:
        """Send a snapshot's keys, whose values do not depend on what the target has. Returns the answers for those that
        were not restored."""
        permit, lost = self._permit, self._servers.lost_connections
        suspects = [] if permit.replace else keys
        if suspects and not permit.caught_up:  # A missing key is no client's work yet.
            times = await read_times(self._servers, database, keys)
            suspects = [key for key, time in zip(keys, times, strict=True) if time != GONE]
        refusals = await self._refusals({database: suspects})
        if self._servers.lost_connections != lost:  # Another server may answer next.
            return dict.fromkeys(keys, CONNECTION_LOST)
        if failed := {key: answer for (_, key), answer in refusals.items()}:
            allowed = [key not in failed for key in keys]
            keys, requests = list(compress(keys, allowed)), list(compress(requests, allowed))
        permit.imported.claim_restored(database, keys)
        (replies,) = await self._servers.send_encoded(database, keys, requests, 1)
        return failed | {key: answer_of([reply]) for key, reply in zip(keys, replies, strict=True) if reply != b"OK"}

    async def _refusals(self, keys_of: Mapping[int, list[bytes]]) -> dict[Name, Answer]:
        """OWN_DATA for each key that somebody else has written, and the error for each that cannot be read."""
        names = [
            (database, key)
            for database, keys in keys_of.items()
            for key, state in zip(keys, self._permit.imported.states(database, keys), strict=True)
            if state is not State.CHANGING
        ]
        refused: dict[Name, Answer] = {}
        for first in range(0, len(names), KEYS_MAX):
            found = await read_names(self._servers, some := names[first : first + KEYS_MAX])
            for at, name in enumerate(some):
                if (there := found.value(at)) is None and not is_sound(answer := found.answer(at)):
                    refused[name] = answer
                elif not self._permit.is_untouched(name, there):
                    refused[name] = OWN_DATA
        return refused

    def _remember(self, names: Sequence[Name]) -> None:
        for name in names:
            self.recent[name] = None
            self.recent.move_to_end(name)
        while len(self.recent) > RECENT_MAX:
            self.recent.popitem(last=False)
