"""Serves one HTTP connection: h11 parses requests, ``answer`` builds responses, and invalid requests get an error."""

import base64
import binascii
import socket
import ssl
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

import h11
import trio

from ..clients.tls import Stream

#: The size limits for a request's headers and its body, which is ignored.
HEAD_MAX: Final = 16 * 1024
BODY_MAX: Final = 64 * 1024
#: The timeout for receiving a request, and for sending the response.
PATIENCE_SECONDS: Final = 30.0
#: Time and byte limits for draining the input after the last request.
PARTING_SECONDS: Final = 2.0
PARTING_MAX: Final = 2**20
TEXT: Final = "text/plain; charset=utf-8"

_RECEIVE: Final = 16 * 1024
#: The first byte of a TLS connection. No HTTP request begins with it.
_HANDSHAKE: Final = b"\x16"


@dataclass(frozen=True, slots=True)
class Answer:
    """An HTTP response. ``last``: close the connection after it."""

    body: bytes
    content_type: str = TEXT
    status: int = 200
    headers: tuple[tuple[str, str], ...] = ()
    last: bool = False


def refusal(status: int, text: str, *headers: tuple[str, str], last: bool = False) -> Answer:
    """An error response with a one-sentence explanation."""
    return Answer(f"{text}\n".encode(), status=status, headers=headers, last=last)


#: The response that requests authentication.
UNAUTHORIZED: Final = refusal(
    401,
    "Log in with the user name default and the node's password, or as an ACL user who may run INFO.",
    ("WWW-Authenticate", 'Basic realm="shardkv: the user name is default, or an ACL user", charset="UTF-8"'),
)

type Answering = Callable[[h11.Request], Awaitable[Answer]]


async def secured(stream: trio.SocketStream, context: ssl.SSLContext | None) -> Stream:
    """The stream inside TLS if the peer begins with a handshake, and otherwise the stream itself. Raises OSError."""
    if context is not None:
        with trio.move_on_after(PATIENCE_SECONDS):
            if await stream.socket.recv(1, socket.MSG_PEEK) == _HANDSHAKE:
                return trio.SSLStream(stream, context, server_side=True, https_compatible=True)
    return stream


async def serve(stream: Stream, answer: Answering) -> None:
    """Answer the requests of a connection until its peer closes it or violates the protocol. Closes nothing. Raises
    BrokenResourceError when the peer is gone."""
    http = h11.Connection(h11.SERVER, max_incomplete_event_size=HEAD_MAX)
    while True:
        request: h11.Request | Answer | None = refusal(408, "The request is incomplete.", last=True)
        with trio.move_on_after(PATIENCE_SECONDS):
            request = await _request(http, stream)
        if request is None:
            return
        reply = request if isinstance(request, Answer) else await answer(request)
        head_only = isinstance(request, h11.Request) and request.method == b"HEAD"
        with trio.move_on_after(PATIENCE_SECONDS) as patience:
            await _send(http, stream, reply, head_only=head_only)
        if patience.cancelled_caught or http.our_state is h11.ERROR:
            return
        if reply.last or http.our_state is not h11.DONE or http.their_state is not h11.DONE:
            await _part(stream)
            return
        http.start_next_cycle()


async def _part(stream: Stream) -> None:
    """Shut down gracefully, so that the response arrives even if the peer is still sending."""
    if isinstance(stream, trio.SSLStream):
        stream = stream.transport_stream
    await stream.send_eof()
    left = PARTING_MAX
    with trio.move_on_after(PARTING_SECONDS):
        while left > 0 and (data := await stream.receive_some(_RECEIVE)):
            left -= len(data)


async def _request(http: h11.Connection, stream: Stream) -> h11.Request | Answer | None:
    """The next request, with its body discarded; an error response if it is invalid; None at EOF."""
    request: h11.Request | None = None
    body = 0
    try:
        while True:
            event = http.next_event()
            if event is h11.NEED_DATA:
                if http.they_are_waiting_for_100_continue:
                    go_on = h11.InformationalResponse(status_code=100, headers=[], reason="Continue")
                    await stream.send_all(http.send(go_on) or b"")
                http.receive_data(bytes(await stream.receive_some(_RECEIVE)))
            elif isinstance(event, h11.Request):
                request = event
            elif isinstance(event, h11.Data):
                body += len(event.data)
                if body > BODY_MAX:
                    return refusal(413, "The request body is too large; none is needed.", last=True)
            elif isinstance(event, h11.EndOfMessage):
                return request
            else:
                return None
    except h11.RemoteProtocolError as fault:
        return refusal(fault.error_status_hint, f"Invalid HTTP request: {str(fault).partition(':')[0]}.", last=True)


async def _send(http: h11.Connection, stream: Stream, answer: Answer, head_only: bool) -> None:
    if http.our_state not in (h11.IDLE, h11.SEND_RESPONSE):
        return  # no response can be sent
    headers = [
        ("Content-Type", answer.content_type),
        ("Content-Length", str(len(answer.body))),
        *answer.headers,
        *((("Connection", "close"),) if answer.last else ()),
    ]
    response = h11.Response(status_code=answer.status, headers=headers, reason=HTTPStatus(answer.status).phrase)
    body = b"" if head_only else answer.body
    parts = [http.send(response), http.send(h11.Data(data=body)), http.send(h11.EndOfMessage())]
    await stream.send_all(b"".join(part or b"" for part in parts))


def path_of(request: h11.Request) -> bytes:
    """The request's target without its query."""
    return request.target.partition(b"?")[0]


def credentials(request: h11.Request) -> tuple[bytes, bytes] | None:
    """The request's user name and password, if any. Malformed credentials match no user. Some browsers do not show
    the realm, so an empty name stands for the default user, as in AUTH."""
    for header, shown in request.headers:
        if header == b"authorization":
            scheme, _, rest = shown.partition(b" ")
            try:
                name, colon, password = base64.b64decode(rest, validate=True).partition(b":")
            except binascii.Error:
                return b"", b""
            return (name or b"default", password) if scheme.lower() == b"basic" and colon else (b"", b"")
    return None
