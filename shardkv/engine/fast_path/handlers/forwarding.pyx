"""Forwards requests for one key of another node as their bytes (``cluster-proxy``); ``Proxying.take_run`` in Python.

A client's consecutive requests of that kind are a *run*. Those for this node's keys are answered at once, and the
client is blocked until the others are. What all clients have for one node is a *bundle*, which is sent when the fast
path has served them. A request that comes back unexecuted is left to ``Proxying``, which knows redirections and
retries.
"""

cimport cython
from cpython.object cimport PyObject
from libc.stdint cimport uint64_t

from ....cluster.proxy.remote_requests import RUN_BYTES, RUN_MAX, is_refusal
from ....keyspace.database import Database
from ....keyspace.hash_slots cimport slot_of
from ....state.mode import Mode
from ....state.session import Blocked, Session
from ....values.fields cimport (
    BoolField, IntField, ListField, ObjectField, StrField, bool_field, field_add, field_get, field_int, field_list,
    field_set, field_set_bool, field_set_int, field_set_list, field_set_str, int_field, list_field, object_field,
    str_field,
)
from ..borrowed cimport Py_None
from ..core cimport CommandEntry, FastPath
from ..requests cimport KEPT_MOST, Request, Turn, Word, new_request
from ..sessions cimport set_blocked

cdef enum:
    SLOTS = 16384
    WORDS = 256  #: The most words of a request that joins a run.
    SPARE_MOST = 1024

cdef Py_ssize_t REQUESTS_MOST = RUN_MAX, BYTES_MOST = RUN_BYTES
cdef IntField INDEX = int_field(Database, b"index", b"int")
cdef ObjectField DB = object_field(Session, b"db", b"Database")
cdef ListField OUT = list_field(Session, b"out", b"list[bytes]")
cdef ObjectField MODE = object_field(Session, b"mode", b"Mode")
cdef object REDIRECTED = Mode.REDIRECTED, ENDPOINT = Mode.ENDPOINT
cdef ObjectField TRACKING = object_field(Session, b"tracking", b"Tracking | None")
cdef BoolField FORWARDED = bool_field(Session, b"forwarded", b"bool")
cdef IntField COMMANDS = int_field(Session, b"commands", b"int")
cdef StrField LAST_COMMAND = str_field(Session, b"last_command", b"str")
cdef ObjectField BLOCKED = object_field(Session, b"blocked", b"Blocked | None")
cdef ObjectField BLOCKED_DB = object_field(Blocked, b"db", b"Database")
cdef ObjectField BLOCKED_COMMAND = object_field(Blocked, b"command", b"Command")
cdef ListField BLOCKED_WORDS = list_field(Blocked, b"words", b"list[bytes]")
cdef IntField BLOCKED_SINCE = int_field(Blocked, b"since", b"int")


@cython.final
cdef class Run:
    """The consecutive requests of one client, which is blocked until all of them are answered."""

    cdef object session, blocked
    cdef list parts
    cdef uint64_t number
    cdef Py_ssize_t size  #: The bytes of the forwarded requests, and of the replies to the local ones.
    cdef int open  #: The number of requests in flight.
    cdef CommandEntry cmd  #: The command that the client is blocked on, preferably a write.
    cdef list words
    cdef bint writes  #: The run has forwarded a request that may have effects.
    cdef bint refused  #: A request was not executed.
    cdef bint in_doubt  #: A write may or may not have been executed.


@cython.final
@cython.freelist(256)
cdef class Part:
    """One request of a run."""

    cdef Run run  #: The run, while this request is in flight.
    cdef bytes request, reply  #: ``request`` is None if this node has answered it.
    cdef bint repeatable


@cython.final
cdef class Bundle:
    """The requests for one node, in one protocol and database."""

    cdef Forwarding forwarding
    cdef object node
    cdef bint resp3, repeatable
    cdef int database
    cdef list parts, requests
    cdef Bundle other  #: The next bundle for the same node, or None.

    def sender_of(self, Py_ssize_t place):
        """Return the session that has sent one of the requests, until the replies are taken."""
        return (<Part>self.parts[place]).run.session

    def take_replies(self, list replies, bint sent):
        """Take the replies that have arrived. ``sent``: the other requests may have reached the node.

        Returns the sessions whose only output is that of their completed run.
        """
        cdef list answered = []
        cdef Py_ssize_t place = 0
        cdef Part part
        cdef Run run
        cdef bytes reply
        for part in self.parts:
            run, part.run = part.run, None
            if place < len(replies):
                reply = replies[place]
                if (<const char *>reply)[0] != c"-" or not is_refusal(reply):
                    part.reply = reply
            elif sent and not part.repeatable:
                run.in_doubt = True
            place += 1
            run.refused |= part.reply is None
            run.open -= 1
            if (
                not run.open
                and run.blocked is not None
                and field_get(<PyObject *>run.session, BLOCKED) == <PyObject *>run.blocked
            ):
                self.forwarding.complete(run, answered)
        self.forwarding.fast_path.flush_calls()
        return answered


@cython.final
cdef class Forwarding:
    """Collects the runs and bundles of one fast path."""

    cdef FastPath fast_path
    cdef object sharding, shard_events, view, owners
    cdef bint ordering  #: A copy of ``Sharding.ordering``.
    cdef dict bundles  #: The bundles that have not been sent yet, by node ID.
    cdef dict repeatable  #: The results of ``Proxying.repeatable``, by command.
    cdef dict blocked  #: The table of blocked sessions in ``BlockedClients``.
    cdef list spare  #: ``Blocked`` records to use again.
    cdef uint64_t runs
    #: By slot: the latest run that has forwarded a request for it, and the latest that has forwarded a write.
    cdef uint64_t[SLOTS] used_by, written_by

    def __init__(self, FastPath fast_path):
        self.fast_path, self.sharding = fast_path, fast_path.engine.sharding
        self.bundles, self.repeatable, self.spare = {}, {}, []
        self.blocked, self.shard_events = fast_path.waiting._blocked, fast_path.engine.proxy.transactions.shard_events

    cdef bint begin_run(self, Turn *turn, Request *request) except -1:
        """Begin a run with this request, and end the client's turn. False if nothing was done."""
        cdef FastPath fast_path = self.fast_path
        cdef PyObject *session = turn.session
        if not self.bundles and not self.read_cluster_state():
            return False
        if field_get(session, MODE) == <PyObject *>REDIRECTED:
            return False
        if field_get(session, TRACKING) != Py_None or fast_path.gated:
            return False
        cdef Run run = Run.__new__(Run)
        self.runs += 1
        run.session, run.parts, run.number = <object>session, [], self.runs
        if not self.forward(run, request):
            return False
        cdef Turn rest = turn[0]
        rest.at, rest.cut_short = request.end, False
        cdef bint ordered = self.ordering or field_get(session, MODE) == <PyObject *>ENDPOINT
        while rest.at < rest.end and not ordered and self.extend_run(run, turn, &rest):
            pass
        self.block(run, turn)
        if turn.spilled or (
            rest.at < rest.end and not (turn.keeps_partial and rest.cut_short and rest.end - rest.at <= KEPT_MOST)
        ):
            fast_path.fall_back(turn, rest.at)
        else:
            turn.handed_over = True
            turn.rest = rest.at if rest.at < rest.end else NULL
        return True

    cdef bint read_cluster_state(self) except -1:
        """Read the cluster's state, which then holds until the bundles are sent. False if nothing may be forwarded."""
        if not self.sharding.proxying or self.sharding.forwarder is None or self.sharding.migrating_keys:
            return False
        self.view = self.sharding.cluster.view
        self.owners, self.ordering = self.view.owners, self.sharding.ordering
        return self.view.state == "ok"

    cdef bint extend_run(self, Run run, Turn *turn, Turn *rest) except -1:
        """Add the request at ``rest.at`` to the run, or leave it there."""
        cdef FastPath fast_path = self.fast_path
        cdef Word[WORDS] words
        cdef Request request = new_request()
        cdef const char *start = rest.at
        request.word, request.turn = words, fast_path.current
        if (
            len(run.parts) >= REQUESTS_MOST
            or run.size >= BYTES_MOST
            or not fast_path.parse_command(rest, &request, WORDS)
        ):
            return False
        cdef CommandEntry cmd = <CommandEntry>request.cmd
        if (
            cmd.single
            and cmd.fewest <= request.count <= cmd.most
            and fast_path.enter(turn)
            and not fast_path.gated
        ):
            key = words[1].text[: words[1].size]
            request.key, request.slot = <PyObject *>key, slot_of(words[1].text, words[1].size)
            if fast_path.permits(turn.session, cmd, &request):
                if self.answer(run, turn, &request) if fast_path.served[request.slot] else self.forward(run, &request):
                    return True
        rest.at, rest.cut_short = start, False
        return False

    cdef bint answer(self, Run run, Turn *turn, Request *request) except -1:
        """Run a request for a key of this node by its handler."""
        cdef FastPath fast_path = self.fast_path
        cdef size_t before = fast_path.size
        if fast_path.times_each_call or not (<CommandEntry>request.cmd).nests or not fast_path.try_handler(request):
            return False
        cdef Part part = Part.__new__(Part)
        part.reply = fast_path.out[before : fast_path.size]
        fast_path.size = before
        run.parts.append(part)
        run.size += len(part.reply)
        fast_path.record_call(turn, request, before)
        return True

    cdef bint forward(self, Run run, Request *request) except -1:
        """Add a request to the bundle of its key's owner.

        Only reads may share a slot: of two requests the first could be refused and the second executed.
        """
        cdef CommandEntry cmd = <CommandEntry>request.cmd
        cdef int slot = request.slot
        repeatable = self.repeatable.get(cmd, self)
        if repeatable is self:
            repeatable = self.repeatable[cmd] = self.fast_path.engine.proxy.repeatable(cmd.command)
        if repeatable is None or request.start[0] != c"*":
            return False
        if (self.written_by[slot] if repeatable else self.used_by[slot]) == run.number:
            return False
        owner = self.owners[slot]
        cdef Bundle bundle = self.get_bundle(owner, run.session)
        if bundle is None:
            return False
        cdef Part part = Part.__new__(Part)
        part.run, part.request, part.repeatable = run, request.start[: request.end - request.start], repeatable
        bundle.parts.append(part)
        bundle.requests.append(part.request)
        run.parts.append(part)
        run.size += request.end - request.start
        run.open += 1
        self.used_by[slot] = run.number
        if not part.repeatable:
            self.written_by[slot] = run.number
            bundle.repeatable, run.writes = False, True
            run.session.written_to[owner] = slot
        if run.cmd is None or (cmd.writes and not run.cmd.writes):
            cmd, run.cmd, run.words = run.cmd, cmd, self.fast_path.words_of(request)
        if cmd is not None:  # The command that the client is blocked on is counted when the run is complete.
            self.fast_path.count_calls(cmd, 1, 0)
            field_add(<PyObject *>run.session, COMMANDS, 1)
        return True

    cdef Bundle get_bundle(self, owner, session):
        """Find or create the bundle for a slot's owner. Return None if the owner is this node, or takes no requests
        now."""
        cdef bint resp3 = self.fast_path.resp3
        cdef int database = field_int(field_get(<PyObject *>session, DB), INDEX)
        cdef Bundle first = self.bundles.get(owner)
        cdef Bundle bundle = first
        while bundle is not None:
            if bundle.resp3 == resp3 and bundle.database == database:
                return bundle
            bundle = bundle.other
        if owner is None or owner == self.view.myself:
            return None
        node = self.view.nodes[owner]
        if not self.sharding.forwarder.has_room(node, resp3, database):
            return None
        bundle = self.bundles[owner] = Bundle.__new__(Bundle)
        bundle.forwarding, bundle.node, bundle.resp3, bundle.database = self, node, resp3, database
        bundle.parts, bundle.requests, bundle.repeatable, bundle.other = [], [], True, first
        self.fast_path.has_forwarded = True
        return bundle

    cdef int block(self, Run run, Turn *turn) except -1:
        """Block the client of a run, as ``Proxying._block`` and ``BlockedClients.add`` do."""
        cdef FastPath fast_path = self.fast_path
        cdef PyObject *session = turn.session
        run.blocked = (
            self.spare.pop() if self.spare else Blocked((), None, no_attempt, None, None, None, [], 0, elsewhere=True)
        )
        field_set(<PyObject *>run.blocked, BLOCKED_DB, <object>field_get(session, DB))
        field_set(<PyObject *>run.blocked, BLOCKED_COMMAND, run.cmd.command)
        field_set_list(<PyObject *>run.blocked, BLOCKED_WORDS, run.words)
        field_set_int(<PyObject *>run.blocked, BLOCKED_SINCE, fast_path.engine_now)
        fast_path.sync_session(turn)
        field_add(session, COMMANDS, 1)
        field_set_bool(session, FORWARDED, True)
        field_set_str(session, LAST_COMMAND, run.cmd.name)
        set_blocked(session, run.blocked)
        self.blocked[run.session] = run.blocked
        fast_path.stale, fast_path.stamped = True, False
        return 0

    cdef int unblock(self, Run run) except -1:
        """Unblock the client of a run, as ``BlockedClients.remove`` does."""
        del self.blocked[run.session]
        set_blocked(<PyObject *>run.session, None)
        if len(self.spare) < SPARE_MOST:
            field_set_list(<PyObject *>run.blocked, BLOCKED_WORDS, None)
            self.spare.append(run.blocked)
        return 0

    def send(self):
        """Send the bundles."""
        cdef Bundle bundle
        bundles, self.bundles = self.bundles, {}
        carry = self.sharding.forwarder.carry_encoded
        for bundle in bundles.values():
            while bundle is not None:
                carry(
                    bundle.node, bundle.resp3, bundle.database, bundle.requests, bundle.repeatable, bundle.sender_of,
                    bundle.take_replies,
                )
                bundle = bundle.other

    cdef int complete(self, Run run, list answered) except -1:
        """Reply to a run whose requests have all returned, or leave it to ``Proxying`` if it needs more than that."""
        cdef FastPath fast_path = self.fast_path
        cdef Part part
        session = run.session
        cdef list replies = [part.reply for part in run.parts]
        if run.refused or (run.writes and self.shard_events.active):
            requests = [part.request for part in run.parts]
            fast_path.engine.proxy.finish_run(session, requests, replies, in_doubt=run.in_doubt)
            return 0
        cdef bytes reply = replies[0] if len(replies) == 1 else b"".join(replies)
        cdef list out = field_list(<PyObject *>session, OUT)
        self.unblock(run)
        fast_path.count_calls(run.cmd, 1, 0)
        if len(reply) >= fast_path.large_reply:
            fast_path.observer.log_large_reply(session, run.words, None, len(reply))
        if out:
            fast_path.wake(session)
        else:
            answered.append(session)
        out.append(reply)
        return 0


def no_attempt(ctx):
    """Do nothing. This is the ``attempt`` of a client that is blocked on no local key."""


cdef int forward(FastPath fast_path, Turn *turn, Request *request) except -1:
    if fast_path.forwarding is None:
        if not fast_path.engine.sharding.proxying:
            return False
        fast_path.forwarding = Forwarding(fast_path)
    return (<Forwarding>fast_path.forwarding).begin_run(turn, request)


def install(FastPath fast_path):
    """Let the fast path forward, once that is switched on."""
    fast_path.forward = forward
