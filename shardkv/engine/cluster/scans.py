"""Tells the SCAN of a cluster client, which asks every primary for its own keys, from that of a plain client.

Their connections look alike, so what they do decides. An iteration is a cluster client's if all of this holds:

- its connection has never needed a request forwarded;
- the same host, library and user have fetched the slot map from some node;
- every primary has exactly one such iteration, with the same options, which began within a second of the others;
- none of these had asked for its second page before all had their first.

The first page of an iteration that meets the first two is empty, so that the rest can be seen at the second. In any
doubt an iteration covers the whole cluster, which at worst repeats keys.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from ...cluster.topology.nodes import FAILING, UNKNOWN_YET
from ...state.sharding.sharding import identity_of
from .transactions.host import Host, Waits
from .transactions.messages import YES, AboutScans, Answer, Truth, Words

if TYPE_CHECKING:
    from ...state.session import Session

#: Bits of a cursor: the iteration has had only its empty first page; it covers just this node's keys.
UNDECIDED: Final = 1 << 51
OWN_KEYS: Final = 1 << 52
#: How far apart, in milliseconds, the iterations of one client begin at most.
_TOGETHER_MS: Final = 1000
#: How long an iteration that was recognized waits for its second page, and how many are remembered.
_KEPT_MS: Final = 3_600_000
_KEPT_MAX: Final = 4096
# What a node is asked.
_HAS_MAP, _HAS_BEGUN, _RECOGNIZE = range(3)


@dataclass(slots=True)
class _Begun:
    signature: bytes
    at: int
    recognized: bool = False


class Scans:
    """The iterations at this node that have had only their first page, by cursor."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._ctx = host.ctx
        self._begun: dict[int, _Begun] = {}
        self._serial = 0

    def describe(self, session: Session | None, message: AboutScans) -> Answer:
        """Answer a question about a client, or about the iterations with a signature."""
        question, about = message.question, message.about
        if question == _HAS_MAP:
            return Truth(about in self._ctx.sharding.map_readers)
        since = self._ctx.time.now - _TOGETHER_MS
        found = [each for each in self._begun.values() if each.signature == about and each.at >= since]
        found = [each for each in found if not each.recognized]
        if question == _RECOGNIZE and len(found) == 1:
            found[0].recognized = True
        return Truth(len(found) == 1)

    def begin(self, session: Session, words: Words) -> Waits[int]:
        """SCAN 0 from a connection that has had nothing forwarded. Returns the cursor of an empty page, or 0."""
        view, identity = self._host.view, identity_of(session)
        nodes = [node.id for node in view.nodes.values() if not node.flags & (FAILING | UNKNOWN_YET)]
        if identity not in self._ctx.sharding.map_readers:
            answers = yield from self._host.ask([(node, AboutScans(_HAS_MAP, identity)) for node in nodes])
            if YES not in answers:
                return 0
        now = self._ctx.time.now
        if len(self._begun) >= _KEPT_MAX or (self._begun and now - next(iter(self._begun.values())).at > _KEPT_MS):
            del self._begun[next(iter(self._begun))]
        self._serial += 1
        signature = b"\0".join((identity, b"%d" % session.db.index, *words[2:]))
        self._begun[UNDECIDED | self._serial] = _Begun(signature, now)
        return UNDECIDED | self._serial

    def decide(self, cursor: int) -> Waits[bool]:
        """The second page: whether the iteration is a cluster client's."""
        host, begun = self._host, self._begun.get(cursor)
        if begun is None:
            return False
        if not begun.recognized:
            primaries = [node.id for node in host.view.nodes.values() if node.slots]
            answers = yield from host.ask([(node, AboutScans(_HAS_BEGUN, begun.signature)) for node in primaries])
            if all(answer == YES for answer in answers):
                others = [node for node in primaries if node != host.view.myself]
                yield from host.ask([(node, AboutScans(_RECOGNIZE, begun.signature)) for node in others])
                begun.recognized = True
        self._begun.pop(cursor, None)
        return begun.recognized
