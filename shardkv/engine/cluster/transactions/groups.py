"""Group commit: requests that arrive together and need the same shards share one transaction.

It locks all of their keys and runs their commands in order of arrival. They are concurrent, so any order is a correct
one. That saves most of the protocol's cost, and requests for the same hot key do not wait for each other's round trips.

If the group cannot begin to write, because a key stays locked or a shard refuses, each request goes on alone and gets
its own reply.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from typing import Final, TypeAlias

from ....errors import FAULTS
from ....keyspace.slots import key_slot
from ....state.faults import log_fault
from .host import Host, Task, Waits
from .jobs import Counts
from .messages import End, Invocation, Outcome, Request
from .plans import needs_one_round

Finish: TypeAlias = Callable[[Outcome], None]
#: Starts a request by itself.
Alone: TypeAlias = Callable[[Finish], None]

#: How long a group waits for the previous one, and then for its locks, in milliseconds.
PATIENCE_MS: Final = 100
#: The limits of one group: its commands, and the bytes of their arguments.
_COMMANDS_MAX: Final = 256
_BYTES_MAX: Final = 1024 * 1024


@dataclass(slots=True)
class _Group:
    members: list[tuple[Request, Finish, Alone]] = field(default_factory=list)
    behind: list[Task] = field(default_factory=list)  #: of the groups that wait for its end
    keys: dict[bytes, None] = field(default_factory=dict)
    commands: list[Invocation] = field(default_factory=list)
    size: int = 0  #: of the arguments


class Groups:
    """Forms groups. ``together`` coordinates a group's request on this node."""

    def __init__(self, host: Host, counts: Counts, together: Callable[[Request], Waits[Outcome]]) -> None:
        self._host = host
        self._counts = counts
        self._together = together
        self._open: dict[Hashable, _Group] = {}  #: by what their members have in common
        self._started: dict[Hashable, _Group] = {}  #: the latest of each kind, while it runs

    def join(self, request: Request, finish: Finish, alone: Alone) -> bool:
        """Add a request to a group, which starts with a later event of the machine. False if it has to run alone."""
        if request.timeout is not None or request.watches:
            return False
        host, size = self._host, 0
        table, owners = host.ctx.commands.names.table, host.view.owners
        for name, _, words, _ in request.commands:
            # Any other command could fail the transaction after others have written.
            if name not in table or not needs_one_round(table[name]):
                return False
            size += sum(map(len, words))
        nodes = frozenset(map(owners.__getitem__, map(key_slot, request.keys)))
        if len(nodes) < 2:  # its one node needs no messages for it
            return False
        common, commands = (nodes, request.resp3, request.user, request.writes), len(request.commands)
        group = self._open.get(common)
        if group is None or len(group.commands) + commands > _COMMANDS_MAX or group.size + size > _BYTES_MAX:
            group = self._open[common] = _Group()
            host.start(self._run(common, group))
            host.peers.end_round_soon()
        group.members.append((request, finish, alone))
        group.keys |= dict.fromkeys(request.keys)
        group.commands += request.commands
        group.size += size
        return True

    def _run(self, common: Hashable, group: _Group) -> Waits[None]:
        yield from self._gather(common, group)
        first, finish, alone = group.members[0]
        if len(group.members) == 1:

            def finish_alone(outcome: Outcome) -> None:
                self._end(common, group)
                finish(outcome)

            alone(finish_alone)
            return
        outcome = Outcome(End.UNKNOWN)
        try:
            outcome = yield from self._together(first._replace(commands=group.commands, keys=[*group.keys]))
        finally:
            self._end(common, group)
            if outcome.kind == End.UNKNOWN or outcome.replies is not None or outcome.written:
                self._finish(group, outcome)
            else:
                for _, own, start in group.members:
                    start(own)

    def _gather(self, common: Hashable, group: _Group) -> Waits[None]:
        """Take on more members for as long as the previous group of this kind has one of the keys."""
        host, ahead = self._host, self._started.get(common)
        if ahead is not None and not ahead.keys.keys().isdisjoint(group.keys.keys()):
            ahead.behind.append(host.task)
            until = host.alarm(PATIENCE_MS)
            while self._started.get(common) is ahead and host.ctx.time.now < until:
                yield
        if self._open.get(common) is group:
            del self._open[common]
        self._started[common] = group

    def _end(self, common: Hashable, group: _Group) -> None:
        if self._started.get(common) is group:
            del self._started[common]
        for task in group.behind:
            self._host.wake(task)

    def _finish(self, group: _Group, outcome: Outcome) -> None:
        """Give each member its share of the replies."""
        kind, replies, reply, written = outcome
        self._counts.grouped += len(group.members)
        at = 0
        for request, finish, _ in group.members:
            try:
                finish(Outcome(kind, replies and replies[at : (at := at + len(request.commands))], reply, written))
            except FAULTS as error:
                log_fault(self._host.ctx.world.log, "Answering a transaction across shards", error)
