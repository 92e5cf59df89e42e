"""Closes connections that send HTTP. A web page can make a browser send a request to a node on localhost, and the lines
of its body would run as inline commands. Every such request has ``POST`` or ``Host:`` before its body."""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from ..state.session import Session
    from ..state.world import World

_HTTP_WORDS: Final = (b"post", b"host:")
_WARNING_INTERVAL_MS: Final = 60_000


class HttpGuard:
    """Checks the names of unknown commands."""

    __slots__ = ("_next_warning", "_world")

    def __init__(self, world: World) -> None:
        self._world = world
        self._next_warning = 0

    def closes(self, session: Session, name: bytes, now: int) -> bool:
        """Whether the name indicates an HTTP request. If so, the client's further requests are not run."""
        if name.lower() not in _HTTP_WORDS:
            return False
        if now >= self._next_warning:
            self._next_warning = now + _WARNING_INTERVAL_MS
            self._world.log(
                "warning",
                f"Possible SECURITY ATTACK detected: {session.address} sent HTTP (POST or Host:) to the client port, "
                "as a web page does in Cross Protocol Scripting. The connection was closed.",
            )
        session.close_after_reply = True
        session.refresh()
        return True
