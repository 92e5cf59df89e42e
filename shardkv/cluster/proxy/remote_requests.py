"""Errands: requests that one node carries for a client to the node that serves them, and what their replies mean.

A plan yields errands and is given their replies. Whoever runs the errands looks at each reply with ``judge``: while
slots move or a replica takes over, a node that refuses has not carried anything out, so the errand goes on to the right
one, or waits. What may have been carried out is sent a second time only if it changes nothing.
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final, TypeAlias

from ..nodes import Node, NodeId
from ..view import ClusterView


@dataclass(frozen=True, slots=True)
class RemoteRequest:
    """Requests for one node, one behind the other on one connection; the last one's reply is the errand's.

    They go to the owner of ``slot``, whoever that is by then, or to ``node`` and nobody else: where that can't have
    them, or sends them on, the reply is what it said, or empty. ``repeatable``: they change nothing. ``private``: they
    go by a connection that only this client uses, for they wait there, or the node is to remember something of it.
    ``divided``: of a slot on the move the plan asks both sides itself. ``owed``: they end a change that was begun, and
    are carried out even if the client is gone.
    """

    requests: Sequence[Sequence[bytes]]
    slot: int = -1
    node: NodeId | None = None
    repeatable: bool = False
    private: bool = False
    divided: bool = False
    owed: bool = False
    all_replies: bool = False  #: the errand's reply is that of each request, concatenated


@dataclass(frozen=True, slots=True)
class Pause:
    """Nothing to ask for so many seconds. ``nothing``: what the client gets if it is to wait no longer; empty: it has
    not asked to wait."""

    seconds: float
    nothing: bytes = b""


#: A plan's result is the client's reply in its final bytes.
Plan: TypeAlias = Generator["Sequence[RemoteRequest] | Pause", list[bytes], bytes]


class Verdict(Enum):
    """What to do about a reply."""

    DONE = 1  #: it is the answer
    ELSEWHERE = 2  #: another node has the slot (MOVED)
    ASK = 3  #: another node has the keys already (ASK)
    LATER = 4  #: nobody can say now


#: How a node refuses before it has done anything, to the letter: a script may answer with a word like these.
_REFUSALS: Final = (
    (b"-MOVED ", Verdict.ELSEWHERE),
    (b"-ASK ", Verdict.ASK),
    (b"-TRYAGAIN Multiple keys request during rehashing", Verdict.LATER),
    (b"-CLUSTERDOWN The cluster is down", Verdict.LATER),
    (b"-CLUSTERDOWN Hash slot not served", Verdict.LATER),
    (b"-LOADING Redis is loading the dataset", Verdict.LATER),
    (b"-MASTERDOWN Link with MASTER is down", Verdict.LATER),
    (b"-UNBLOCKED force unblock from blocking operation", Verdict.LATER),  # it waited where the slot was
)
_ERROR: Final = ord("-")


def _verdict(reply: bytes) -> Verdict:
    if reply[0] == _ERROR:
        for words, verdict in _REFUSALS:
            if reply.startswith(words):
                return verdict
    return Verdict.DONE


def judge(remote: RemoteRequest, replies: Sequence[bytes]) -> tuple[Verdict, bytes]:
    """What the replies to an errand's requests mean, and the one that says so. A transaction of which one request was
    refused was not carried out."""
    for reply in replies:
        verdict = _verdict(reply)
        if verdict is not Verdict.DONE:
            final = remote.node is not None or (remote.divided and verdict is Verdict.ASK)
            return Verdict.DONE if final else verdict, reply
    return Verdict.DONE, b"".join(replies) if remote.all_replies else replies[-1]


def is_refusal(reply: bytes) -> bool:
    """Whether a node has said that it can't serve this, or was never reached."""
    return not reply or _verdict(reply) is not Verdict.DONE


def node_named(view: ClusterView, reply: bytes, asked: NodeId) -> Node | None:
    """The node that MOVED or ASK names. None: none that this view knows. An empty host is that of who was asked."""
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
