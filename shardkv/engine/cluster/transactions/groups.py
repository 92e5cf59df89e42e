"""Group commit: requests that arrive together and need the same shards share one transaction.

The transaction locks all their keys and runs their commands in order of arrival. The requests are concurrent, so any
order is correct. Grouping saves most of the protocol's cost, and requests for the same hot key do not wait for each
other's round trips.

If the group cannot begin to write, because a key stays locked or a shard refuses, each request runs separately and gets
its own reply.
"""

from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from typing import Final

from ....errors import FAULTS
from ....keyspace.slots import key_slot
from ....state.faults import log_fault
from .host import Host, Task, Waits
from .jobs import Counts
from .messages import End, Invocation, Outcome, Request
from .plans import needs_one_round_trip

type Finish = Callable[[Outcome], None]
#: A function that starts a request outside any group.
type StartSeparately = Callable[[Finish], None]

#: How long a group waits for the previous one, and then for its locks, in milliseconds.
PATIENCE_MS: Final = 100
#: The limits of one group: its commands, and the bytes of their arguments.
_COMMANDS_MAX: Final = 256
_BYTES_MAX: Final = 1024 * 1024


@dataclass(slots=True)
class _Group:
    members: list[tuple[Request, Finish, StartSeparately]] = field(default_factory=list)
    waiting_tasks: list[Task] = field(default_factory=list)  #: the tasks of the groups that wait for this one
    keys: dict[bytes, None] = field(default_factory=dict)
    commands: list[Invocation] = field(default_factory=list)
    size: int = 0  #: the bytes of all arguments


class Groups:
    """Forms groups. ``run_together`` coordinates a group's request on this node."""

    def __init__(self, host: Host, counts: Counts, run_together: Callable[[Request], Waits[Outcome]]) -> None:
        self._host = host
        self._counts = counts
        self._run_together = run_together
        #: The groups that still accept members. A group's key is what its members must have in common.
        self._open: dict[Hashable, _Group] = {}
        self._started: dict[Hashable, _Group] = {}  #: the latest running group for each group key

    def join(self, request: Request, finish: Finish, start_separately: StartSeparately) -> bool:
        """Add a request to a group, which starts with a later event of the machine. Returns False if the request must
        run separately."""
        if request.timeout is not None or request.watches:
            return False
        host, size = self._host, 0
        table, owners = host.ctx.commands.names.table, host.view.owners
        for name, _, words, _ in request.commands:
            # A command with several round trips could fail the transaction after others have written.
            if name not in table or not needs_one_round_trip(table[name]):
                return False
            size += sum(map(len, words))
        nodes = frozenset(map(owners.__getitem__, map(key_slot, request.keys)))
        if len(nodes) < 2:  # A request for a single node has no messages to save.
            return False
        group_key, commands = (nodes, request.resp3, request.user, request.writes), len(request.commands)
        group = self._open.get(group_key)
        if group is None or len(group.commands) + commands > _COMMANDS_MAX or group.size + size > _BYTES_MAX:
            group = self._open[group_key] = _Group()
            host.start(self._run(group_key, group))
            host.peers.end_round_soon()
        group.members.append((request, finish, start_separately))
        group.keys |= dict.fromkeys(request.keys)
        group.commands += request.commands
        group.size += size
        return True

    def _run(self, group_key: Hashable, group: _Group) -> Waits[None]:
        yield from self._collect_members(group_key, group)
        first, finish, start_separately = group.members[0]
        if len(group.members) == 1:

            def finish_only_member(outcome: Outcome) -> None:
                self._end(group_key, group)
                finish(outcome)

            start_separately(finish_only_member)
            return
        outcome = Outcome(End.UNKNOWN)
        try:
            outcome = yield from self._run_together(first._replace(commands=group.commands, keys=[*group.keys]))
        finally:
            self._end(group_key, group)
            if outcome.kind == End.UNKNOWN or outcome.replies is not None or outcome.written:
                self._finish(group, outcome)
            else:
                for _, finish_member, start in group.members:
                    start(finish_member)

    def _collect_members(self, group_key: Hashable, group: _Group) -> Waits[None]:
        """Keep a group open while its predecessor with the same group key runs and uses one of its keys."""
        host, ahead = self._host, self._started.get(group_key)
        if ahead is not None and not ahead.keys.keys().isdisjoint(group.keys.keys()):
            ahead.waiting_tasks.append(host.task)
            until = host.set_alarm(PATIENCE_MS)
            while self._started.get(group_key) is ahead and host.ctx.time.now < until:
                yield
        if self._open.get(group_key) is group:
            del self._open[group_key]
        self._started[group_key] = group

    def _end(self, group_key: Hashable, group: _Group) -> None:
        if self._started.get(group_key) is group:
            del self._started[group_key]
        for task in group.waiting_tasks:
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
