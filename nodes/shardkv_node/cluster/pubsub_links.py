"""Moves published messages to a connection of their own when a link of the bus cannot keep up with them.

A link has small socket buffers, so that few messages are ever ahead of a lease. It then carries only one such buffer in
each round trip. So a link with a long backlog gets a second connection, its *pub/sub link*, which carries nothing else
and has the kernel's own buffers. A window keeps it from filling the routers' queues (``send_window.py``).

1. The node dials it, names the main link in the handshake, and sends a probe. The answer shows that it was admitted.
2. The backlog moves there, and a probe goes over the main link. The answer shows that all earlier messages have
   arrived, so their order is kept when the pub/sub link now begins to send.
3. The peer delivers these messages as if they had come on the main link, with that link's latest header. So a message
   that has waited for long tells the cluster machine nothing that is out of date.

A pub/sub link ends with its main link. If it ends alone, or cannot be opened, the main link sends the backlog.
CLUSTER LINKS shows both as one link.

A backlog counts as long from 1 MB. From 4 MB, the commands that publish on the link reply late. Up to 16 MB wait for a
link that is being opened, until its node is suspected. On a slow path, the window is what the path carries in a tenth
of the node timeout, and at least 256 KB.
"""

from collections.abc import Callable, Iterable

import trio

from shardkv.cluster.bus.probes import Signal
from shardkv.cluster.events import Credential
from shardkv.cluster.timing import QUICK_ANSWER, SLOW_ANSWER

from .bus_links import Link
from .bus_writers import Writers
from .send_window import SendWindow


class PubSubLinks:
    """The rules for both ends. ``dial`` starts to connect a new link."""

    def __init__(self, writers: Writers, dial: Callable[[Link], None], clock: Callable[[], float]) -> None:
        self._writers = writers
        self._dial = dial
        self._clock = clock

    def open(self, main: Link) -> None:
        """Dial a pub/sub link, unless the link has one, or an attempt has just failed."""
        is_possible = main.is_outbound and main.last_header is not None
        if is_possible and main.pubsub is None and (now := self._clock()) >= main.pubsub_dialled_at + SLOW_ANSWER:
            main.pubsub = Link(main.number, main.node, now, address=main.address, main=main, window=SendWindow())
            main.pubsub_dialled_at = now
            self._dial(main.pubsub)

    def join(self, pubsub: Link, nonce: bytes, links: Iterable[Link]) -> bool:
        """Attach an inbound pub/sub link to the link that it names. Returns False if there is none, or if the new link
        lacks a password that the other one did not lack."""
        main = next((link for link in links if not link.is_outbound and link.nonce == nonce), None)
        if main is None or pubsub.credential not in (main.credential, Credential.PROVEN, Credential.NOT_NEEDED):
            return False
        if main.pubsub is not None:
            main.pubsub.scope.cancel()
        main.pubsub, pubsub.main = pubsub, main
        pubsub.number, pubsub.node, pubsub.decoder = main.number, main.node, main.decoder
        return True

    def note_input(self, pubsub: Link) -> None:
        """The receiver answers without being asked, because the sender's probes wait behind its messages. To the sender
        these answers show that the link moves, which a large socket buffer hides from it."""
        if pubsub.is_outbound:
            pubsub.moved_at = self._clock()
        elif self._clock() >= pubsub.answered_at + QUICK_ANSWER:
            self._writers.signal(pubsub, Signal.ANSWER)

    def note_answer(self, link: Link) -> None:
        """Take the next step after an answer on a link of either kind."""
        if link.main is None:
            if link.carrier is not None and not link.probes:
                self._writers.release(link.carrier)
        elif link.is_outbound and link.main.carrier is None:
            link.main.carrier = link
            self._writers.hold(link)
            link.main.pass_backlog(link)
            self._writers.signal(link.main, Signal.PROBE)

    async def drain(self, main: Link) -> None:
        """The peer has closed a link. Give the last messages on its pub/sub link a moment to arrive."""
        if not main.is_outbound and main.pubsub is not None:
            with trio.move_on_after(SLOW_ANSWER):
                await main.pubsub.has_ended.wait()

    def end(self, pubsub: Link) -> None:
        """Close a pub/sub link if it is still open, and return its backlog to the main link."""
        pubsub.scope.cancel()
        if (main := pubsub.main) is not None and main.pubsub is pubsub:
            main.pubsub = main.carrier = None
            pubsub.pass_backlog(main)
            self._writers.flush(main)
