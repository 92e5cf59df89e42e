"""Requests that a node forwards for a client, and how their replies are interpreted.

A plan yields remote requests and receives their replies. The forwarder classifies each reply with ``judge``. A request
refused during a migration or failover was not executed, so it is redirected or retried later. A request that may have
been executed is resent only if it is read-only.
"""

from collections.abc import Generator, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple

from ..topology.nodes import Node, NodeId
from ..topology.view import ClusterView

#: The most requests, and bytes, of one pipeline that are forwarded together.
RUN_MAX: Final = 256
RUN_BYTES: Final = 1024 * 1024


class RemoteRequest(NamedTuple):
    """Commands that are pipelined to one node on one connection. The result is the last one's reply.

    They go to the current owner of ``slot``, or only to ``node``. If ``node`` refuses, redirects or is unreachable, the
    result is its error, or empty. ``repeatable``: they are read-only. ``private``: they need a connection dedicated to
    this client, because they block or set connection state. ``divided``: the plan itself queries both sides of a
    migrating slot. ``owed``: they complete a change, and are sent even if the client has disconnected.

    If none of them was executed, the result is one error, whatever ``all_replies`` and ``enclosed`` say.
    """

    requests: Sequence[Sequence[bytes]]
    slot: int = -1
    node: NodeId | None = None
    repeatable: bool = False
    private: bool = False
    divided: bool = False
    owed: bool = False
    all_replies: bool = False  #: the result is all replies, concatenated
    enclosed: bool = False  #: see ``enclose``


def whole(requests: Sequence[Sequence[bytes]]) -> Sequence[Sequence[bytes]]:
    """The requests of a transaction."""
    return ((b"MULTI",), *requests, (b"EXEC",))


def enclose(requests: Sequence[Sequence[bytes]], slot: int, *, repeatable: bool = False) -> RemoteRequest:
    """Requests inside MULTI and EXEC, whose result is the array of their replies. They are refused together or not at
    all, and an error in that array is never taken for a refusal."""
    return RemoteRequest(whole(requests), slot, repeatable=repeatable, enclosed=True)


@dataclass(frozen=True, slots=True)
class Pause:
    """Wait for ``seconds``. ``nothing``: the reply if the client is unblocked; empty for a non-blocking command."""

    seconds: float
    nothing: bytes = b""


#: A plan returns the client's encoded reply.
type Plan = Generator[Sequence[RemoteRequest] | Pause, list[bytes], bytes]


class Verdict(Enum):
    """What to do about a reply."""

    DONE = 1  #: the reply is final
    ELSEWHERE = 2  #: another node has the slot (MOVED)
    ASK = 3  #: another node has the keys already (ASK)
    LATER = 4  #: retry later
    ALONE = 5  #: its keys are locked: wait for them on a dedicated connection


#: The error for a locked key on a shared connection, where waiting would delay other clients.
LOCKED: Final = "TRYAGAIN A key is locked by a transaction across shards"


#: Errors that mean a request was not executed. A script may return any of them, so scripts are enclosed.
_REFUSALS: Final = (
    (b"-MOVED ", Verdict.ELSEWHERE),
    (b"-ASK ", Verdict.ASK),
    (b"-" + LOCKED.encode(), Verdict.ALONE),
    (b"-TRYAGAIN Multiple keys request during rehashing", Verdict.LATER),
    (b"-CLUSTERDOWN The cluster is down", Verdict.LATER),
    (b"-CLUSTERDOWN Hash slot not served", Verdict.LATER),
    (b"-LOADING Redis is loading the dataset", Verdict.LATER),
    (b"-MASTERDOWN Link with MASTER is down", Verdict.LATER),
    (b"-UNBLOCKED force unblock from blocking operation", Verdict.LATER),  # blocked on the former owner
    (b"-READONLY You can't write against a read only replica.\r\n", Verdict.LATER),  # keyless, at the former owner
)
_ERROR: Final = ord("-")


def _verdict(reply: bytes) -> Verdict:
    if reply[0] == _ERROR:
        for words, verdict in _REFUSALS:
            if reply.startswith(words):
                return verdict
    return Verdict.DONE


def judge(remote: RemoteRequest, replies: Sequence[bytes]) -> tuple[Verdict, bytes]:
    """The verdict on a remote request's replies, and the deciding reply. A transaction with a refused command was not
    executed."""
    for reply in replies:
        if reply[0] == _ERROR and (verdict := _verdict(reply)) is not Verdict.DONE:
            final = remote.node is not None or (remote.divided and verdict is Verdict.ASK)
            return Verdict.DONE if final and verdict is not Verdict.ALONE else verdict, reply
    if remote.enclosed and replies[-1][0] == _ERROR:
        return Verdict.DONE, _without_exec(replies)
    return Verdict.DONE, b"".join(replies) if remote.all_replies else replies[-1]


def _without_exec(replies: Sequence[bytes]) -> bytes:
    """The result of enclosed requests whose EXEC has failed."""
    if replies[0][0] == _ERROR:  # MULTI is not allowed, so each has run by itself
        return b"*%d\r\n%b" % (len(replies) - 2, b"".join(replies[1:-1]))
    return next(reply for reply in replies if reply[0] == _ERROR)


def is_refusal(reply: bytes) -> bool:
    """Whether the node refused the request or was unreachable."""
    return not reply or _verdict(reply) is not Verdict.DONE


def node_named(view: ClusterView, reply: bytes, asked: NodeId) -> Node | None:
    """The node in a MOVED or ASK reply, or None if it is unknown. An empty host means the host of ``asked``."""
    place = reply.split()[-1].decode("utf-8", "replace")
    host, _, port = place.rpartition(":")
    if not port.isdigit():
        return None
    number = int(port)
    if not host and asked in view.nodes:
        host = view.nodes[asked].ip
    for node in view.nodes.values():
        if number in (node.port, node.tls_port) and host in (node.ip, node.hostname, "?"):
            return node
    return None
