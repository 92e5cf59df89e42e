"""Group commit: requests that arrive together and need the same shards share one transaction.

It locks all of their keys and runs their commands in order of arrival. They are concurrent, so any order is a correct
one. That saves most of the protocol's cost, and requests for the same hot key do not wait for each other's round trips.

If the group cannot begin to write, because a key stays locked or a shard refuses, each request goes on alone and gets
its own reply.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, TypeAlias

from ....errors import FAULTS
from ....keyspace.slots import key_slot
from ....state.faults import log_fault
from .host import Host, Task, Waits
from .jobs import Counts, Outcome
from .messages import UNKNOWN, Request
from .plans import needs_one_round

if TYPE_CHECKING:
    from ....state.session import Session

Finish: TypeAlias = Callable[[Outcome], None]

#: How long a group tries to get its locks, in milliseconds. One request's locked key delays the others for so long.
PATIENCE_MS: Final = 100
#: How long a group takes on members while an earlier one of its kind is running.
_GATHER_MS: Final = 10
#: The limits of one group: its commands, and the bytes of their arguments.
_COMMANDS_MAX: Final = 256
_BYTES_MAX: Final = 1024 * 1024


@dataclass(slots=True)
class _Group:
    members: list[tuple[Session, Request, Finish]] = field(default_factory=list)
    behind: list[Task] = field(default_factory=list)  #: of the groups that wait for its end
    commands: int = 0
    size: int = 0


class Groups:
    """Forms groups. ``together`` coordinates a group's request on this node, and ``alone`` starts a client's."""

    def __init__(
        self,
        host: Host,
        counts: Counts,
        together: Callable[[Request], Waits[Outcome]],
        alone: Callable[[Session, Request, Finish], None],
    ) -> None:
        self._host = host
        self._counts = counts
        self._together = together
        self._alone = alone
        self._open: dict[Hashable, _Group] = {}  #: by what their members have in common
        self._started: dict[Hashable, _Group] = {}  #: the latest of each kind, while it runs

    def join(self, session: Session, request: Request, finish: Finish) -> bool:
        """Add a request to a group, which starts with a later event of the machine. False if it has to run alone."""
        if request.timeout is not None or request.watches:
            return False
        host, size = self._host, 0
        table, owners = host.ctx.commands.names.table, host.view.owners
        for name, _, words, _ in request.commands:
            if not needs_one_round(table[name]):  # it could fail the transaction after others have written
                return False
            size += sum(map(len, words))
        nodes = frozenset(map(owners.__getitem__, map(key_slot, request.keys)))
        if len(nodes) < 2:  # its one node needs no messages for it
            return False
        common, commands = (nodes, request.resp3, request.user, request.writes), len(request.commands)
        group = self._open.get(common)
        if group is None or group.commands + commands > _COMMANDS_MAX or group.size + size > _BYTES_MAX:
            group = self._open[common] = _Group()
            host.start(self._run(common, group))
            host.peers.end_round_soon()
        group.members.append((session, request, finish))
        group.commands += commands
        group.size += size
        return True

    def _run(self, common: Hashable, group: _Group) -> Waits[None]:
        yield from self._gather(common)
        if self._open.get(common) is group:
            del self._open[common]
        members, outcome = group.members, Outcome(UNKNOWN)
        if len(members) == 1:
            self._alone(*members[0])
            return
        self._started[common] = group
        commands = [command for _, request, _ in members for command in request.commands]
        keys = list({key: None for _, request, _ in members for key in request.keys})
        try:
            outcome = yield from self._together(members[0][1]._replace(commands=commands, keys=keys, is_exec=True))
        finally:
            if self._started.get(common) is group:
                del self._started[common]
            for task in group.behind:
                self._host.wake(task)
            if outcome.kind == UNKNOWN or outcome.replies is not None or outcome.written:
                self._finish(group, outcome)
            else:
                for member in members:
                    self._alone(*member)

    def _gather(self, common: Hashable) -> Waits[None]:
        """Wait for the end of an earlier group of this kind, which often has some of the same keys."""
        host, ahead = self._host, self._started.get(common)
        if ahead is not None:
            ahead.behind.append(host.task)
            until = host.alarm(_GATHER_MS)
            while self._started.get(common) is ahead and host.ctx.time.now < until:
                yield

    def _finish(self, group: _Group, outcome: Outcome) -> None:
        """Give each member its share of the replies."""
        kind, replies, reply, written = outcome
        self._counts.transactions += 0 if kind == UNKNOWN else len(group.members) - 1
        at = 0
        for _, request, finish in group.members:
            try:
                finish(Outcome(kind, replies and replies[at : (at := at + len(request.commands))], reply, written))
            except FAULTS as error:
                log_fault(self._host.ctx.world.log, "Answering a transaction across shards", error)
