"""Chooses the plan by which ``cluster-proxy`` forwards a request or a transaction."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from ...cluster.proxy import plans
from ...cluster.proxy.division import divide, divided
from ...cluster.proxy.remote_requests import Plan
from ...cluster.proxy.reports import each_shard, info_of_all
from ...cluster.proxy.scan import scan
from ...cluster.proxy.transactions import transaction, watch, watched_transaction
from ...cluster.proxy.waiting import Timeout, at_the_owner, first_of, pin_last_ids
from ...commands.hashes.importing import as_script
from ...commands.keys.blocking import deadline_of
from ...commands.keys.scan import options_of, parse_cursor
from ...commands.server.info.info import render
from ...declaration.flags import Flags
from ...declaration.reach import Reach
from ...declaration.spec import Command
from ...errors import ReplyError
from ...keyspace.slots import key_slot
from ...resp.encoder import NULL3, NULL_ARRAY2
from ...state.context import Context
from ...state.modules.shards import write_to_shards
from ...state.session import Session
from ...state.sharding.ways import Way
from ...utf8 import to_bytes, to_text
from .blessed_scan import scan_blessed
from .seen_keys import seen_keys, seen_page, seen_random_key

if TYPE_CHECKING:
    from ...cluster.topology.nodes import NodeId
    from ...cluster.topology.view import ClusterView


class Planner:
    """Builds plans from the current cluster view and options."""

    __slots__ = ("_ctx",)

    def __init__(self, ctx: Context) -> None:
        self._ctx = ctx

    def view(self) -> ClusterView:
        """The current cluster view."""
        assert self._ctx.sharding.cluster is not None
        view: ClusterView = self._ctx.sharding.cluster.view
        return view

    # ---- a request

    def request(
        self, way: Way, session: Session, command: Command, words: list[bytes], watched: Callable[[NodeId, bytes], None]
    ) -> Plan | None:
        """The plan for FORWARD, SPLIT or ALL_SHARDS, or None if there is no node for it. ``watched`` is called with
        each key that a node watches for it. Raises ReplyError."""
        if way is Way.ALL_SHARDS:
            return self.of_all_shards(session, command, words) if self.view().size else None
        keys = [words[position] for position in command.key_positions(words)]
        if command.reach is Reach.WATCHED_KEYS:
            return watch(keys, self.view, watched)
        if way is Way.SPLIT:
            return self._split(session, command, words, keys)
        if not keys:
            return self._to_primaries(session, command, words)
        return self._to_owner(session, command, words, key_slot(keys[0]))

    def _to_owner(self, session: Session, command: Command, words: list[bytes], slot: int) -> Plan:
        name = command.name
        if name == "himport|set":
            words = as_script(session, words, self._ctx.config)
        if name in ("evalsha", "evalsha_ro") and self._ctx.scripts.knows(words[1]):
            return plans.by_body(words, slot, self._ctx.scripts.body(words[1]))
        if command.runs_script:
            return plans.script(words, slot)
        repeatable = bool(command.flags & Flags.READONLY)
        if command.flags & Flags.BLOCKING:
            timeout = Timeout(name, words, self._ctx.time.stopwatch)
            if timeout.waits and name == "xread":
                return self._read_streams(session, command, words, slot)
            if timeout.waits:
                return at_the_owner(timeout, slot, self.view, _nothing(session), repeatable=repeatable)
        return plans.one_slot(words, slot, repeatable=repeatable)

    def _read_streams(self, session: Session, command: Command, words: list[bytes], slot: int) -> Plan:
        """The client counts as blocked only when it can miss no entry."""
        pinned = yield from pin_last_ids(words, len(command.key_positions(words)), slot)
        if session.blocked is not None:
            session.blocked.pinning = False
        timeout = Timeout(command.name, pinned, self._ctx.time.stopwatch)
        return (yield from at_the_owner(timeout, slot, self.view, _nothing(session), repeatable=True))

    def _to_primaries(self, session: Session, command: Command, words: list[bytes]) -> Plan | None:
        """The plan for a write without keys that a replica has received."""
        if command.on_each_shard:
            return write_to_shards(
                [command.on_each_shard, command.name.upper().encode(), *words[1:]], session, self.view
            )
        slots = self.view().my_shard_primary.slots
        limited = session.user is not None and not session.user.unrestricted  # the primary cannot check its keys
        return plans.one_slot(words, slots.bit_length() - 1, private=True) if slots and not limited else None

    def of_all_shards(self, session: Session, command: Command, words: list[bytes]) -> Plan:
        """The plan for a command without keys that applies to all shards. Raises ReplyError."""
        name, views = command.name, self.view
        if name == "info":
            return info_of_all(words, self._own_info(session, words), views, session.resp3)
        if command.reach is Reach.EACH_SHARD:
            return each_shard(name, words, views)
        if name == "scan":
            cursor = parse_cursor(words[1])
            pattern, count, kind = options_of(words)
            plan = scan(
                words,
                views,
                cursor=cursor,
                pattern=pattern,
                count=count,
                kind=None if kind is None else kind.encode("latin-1"),
                nothing=kind is not None and not self._ctx.modules.has_type(kind),
            )
            return seen_page(session, plan)
        if name == "bless|scan":
            return seen_page(session, scan_blessed(words, views))
        if name == "dbsize":
            return plans.count_all(words, views)
        if name == "keys":
            return seen_keys(session, plans.keys(words, views))
        if name == "randomkey":
            return seen_random_key(session, lambda: plans.random_key(words, views, self._ctx.rng))
        if command.reach is Reach.KNOWN_SCRIPTS:
            return plans.known_scripts(words, views)
        if command.reach in (Reach.SCRIPT_CACHE, Reach.OPTIONS) and self._ctx.sharding.spanning:
            return plans.to_all_nodes(words, views)
        repeatable, spares = command.reach is Reach.SCRIPT_CACHE, command.reach is Reach.FUNCTIONS
        return plans.everywhere(words, views, repeatable=repeatable, spares=spares)

    def _own_info(self, session: Session, words: list[bytes]) -> bytes:
        self._ctx.session = session
        return to_bytes(render(self._ctx, [to_text(word).lower() for word in words[1:]]))

    def _split(self, session: Session, command: Command, words: list[bytes], keys: list[bytes]) -> Plan:
        if command.reach is Reach.EACH_KEY:
            if not (division := divide(command, words)).parts:
                raise command.arity_error()
            return divided(division, repeatable=not command.is_write)
        deadline_of(self._ctx, words[-1])  # validated here, because it is not forwarded
        timeout = Timeout(command.name, words, self._ctx.time.stopwatch)
        return first_of(command.name.removeprefix("b").upper().encode(), keys, timeout, _nothing(session))

    # ---- a transaction

    def transaction(
        self, session: Session, queue: list[tuple[Command, list[bytes]]], watched: list[NodeId]
    ) -> Plan | None:
        """The plan for EXEC. It is forwarded whole if its keys have one slot and only that slot's owner has watches."""
        slots = {key_slot(words[position]) for command, words in queue for position in command.key_positions(words)}
        requests = [self._self_contained(command, words) for command, words in queue]
        if len(slots) <= 1 and not session.watching:
            if not watched:
                return transaction(requests, slots.pop()) if slots else None
            owner = self.view().owner_of(next(iter(slots))) if slots else None
            if len(watched) == 1 and (owner is None or owner.id == watched[0]):
                return watched_transaction(requests, watched[0], _nothing(session))
        return None

    @staticmethod
    def unfit(session: Session, queue: list[tuple[Command, list[bytes]]]) -> ReplyError | None:
        """The error for a transaction that would use the connection between the nodes as if it were the client's."""
        selects = [words[1] for command, words in queue if command.name == "select"]
        harmless = {"ping", "echo", "unwatch", *(["select"] if selects[-1:] == [b"%d" % session.db.index] else [])}
        for command, _ in queue:
            if command.reach in (Reach.CONNECTION, Reach.SUBSCRIPTION) and command.name not in harmless:
                return ReplyError(f"ERR cluster-proxy cannot forward '{command.name}' inside MULTI")
        return None

    def _self_contained(self, command: Command, words: list[bytes]) -> list[bytes]:
        """A queued request in a form that does not depend on the owner's script cache."""
        if command.name in ("evalsha", "evalsha_ro") and self._ctx.scripts.knows(words[1]):
            return [command.name.replace("sha", "").encode(), self._ctx.scripts.body(words[1]), *words[2:]]
        return words


def _nothing(session: Session) -> bytes:
    """The reply after a timeout or an invalidated watch."""
    return NULL3 if session.resp3 else NULL_ARRAY2
