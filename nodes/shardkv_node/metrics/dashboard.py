"""The dashboard: its page, the documents that the page asks for, and the samples behind them.

Access requires permission for INFO, and each document requires that of its equivalent command. Without a password the
Host header must name this machine, which prevents DNS rebinding attacks from web pages.
"""

import re
from collections.abc import Callable, Generator
from ipaddress import ip_address
from typing import Final

import h11
import trio

from shardkv.engine.engine import Engine

from ..process import clock
from ..process.periodic import repeat
from .documents import DOCUMENTS
from .history import STEP_SECONDS, History
from .http import Answer, refusal
from .page import page
from .permissions import denial

#: The query string allowed for a document.
_AFTER: Final = re.compile(rb"(?:after=([0-9]{1,18}))?")
_JSON: Final = "application/json"
_HTML: Final = "text/html; charset=utf-8"
#: Headers that disable caching, content sniffing and referrers.
_CAREFUL: Final = (
    ("Cache-Control", "no-store"),
    ("X-Content-Type-Options", "nosniff"),
    ("Referrer-Policy", "no-referrer"),
)


class Dashboard:
    """The dashboard of one node."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._history = History()

    async def record(self, wanted: Callable[[], bool]) -> None:
        """Take samples while the dashboard is enabled, until cancelled."""

        def sample() -> None:
            if wanted():
                self._engine.time.begin(clock.unix_ms())
                self._history.sample(self._engine, clock.stopwatch())
            else:
                self._history.pause()

        sample()
        await trio.sleep(STEP_SECONDS / 2)
        await repeat(STEP_SECONDS, sample)

    def answer(self, request: h11.Request) -> Generator[None, None, Answer | None]:
        """Builds the response for a dashboard path in steps. It is None for other paths."""
        path, _, query = request.target.partition(b"?")
        if path != b"/" and path not in DOCUMENTS:
            return None
        if not self._host_is_allowed(request):
            return refusal(
                403,
                "Without a password the dashboard is only served as localhost or by IP address. Use one of "
                "these, or set a password.",
            )
        if path == b"/":
            return denial(self._engine, request, "info") or _page()
        document, command = DOCUMENTS[path]
        if denied := denial(self._engine, request, "info", command):
            return denied
        after = _AFTER.fullmatch(query)
        if after is None:
            return refusal(400, "The only query parameter is after=NUMBER, the first sample to return.")
        self._engine.time.begin(clock.unix_ms())
        pieces = []
        for piece in document(self._engine, self._history, int(after[1] or 0)):
            pieces.append(piece)
            yield
        return Answer(b"".join(pieces), _JSON, headers=_CAREFUL)

    def _host_is_allowed(self, request: h11.Request) -> bool:
        """Whether the Host header names this machine, which rules out DNS rebinding."""
        if not self._engine.config.protected_mode or not self._engine.clients.access.users.default.is_passwordless:
            return True
        called = next((value for name, value in request.headers if name == b"host"), b"localhost").decode("latin-1")
        host = called.rpartition(":")[0] if not called.endswith("]") and ":" in called else called
        if host.lower() == "localhost" or host.lower().endswith(".localhost"):
            return True
        try:
            ip_address(host.strip("[]"))
        except ValueError:
            return False
        return True


def _page() -> Answer:
    try:
        found = page()
    except OSError as error:
        return refusal(500, f"The page cannot be read: {error.strerror} ({error.filename}).")
    return Answer(found.body, _HTML, headers=(*_CAREFUL, ("Content-Security-Policy", found.policy)))
