"""A small RESP2 client on trio: one connection, one request at a time, every wait bounded.

``call`` returns error replies as ``ReplyError`` values; ``ask`` raises them. A network error is a ``Failure`` that
names the node.
"""

import os
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from itertools import islice

import hiredis
import trio
from shardkv_node.clients.tls import Stream, plain

from shardkv.errors import ReplyError

from .access import HOW_TO_LOG_IN, Access
from .address import Address
from .exits import Failure, Unchanged
from .server_texts import Error, says

type Reply = bytes | int | ReplyError | list[Reply] | None

READ_SIZE = 65536
PORTION = 500  # requests that are sent at once
#: So many bytes fit into the buffers of a connection, even if the node does not read.
_BUFFERED = 16384
#: A node gets another timeout for each so many bytes of requests, which it must also sync and replicate.
_BYTES_A_TIMEOUT = 10 * 2**20
# Enough to be quick on a cluster of a thousand nodes, and far from the usual limit of 1024 open files.
AT_ONCE = 100
#: OpenSSL's X509_V_ERR_CERT_HAS_EXPIRED.
_EXPIRED = 10
#: What the parser gives until a reply is complete.
_INCOMPLETE = object()


class Unreachable(Failure):
    """Nothing accepts connections at a node's address."""


class NoHandshake(Unreachable):
    """A node has accepted the connection, but has not finished the TLS handshake within the timeout."""


class TlsFailure(Failure):
    """A node has answered, but the TLS handshake has failed."""


class ExpiredCertificate(TlsFailure):
    """A node has shown a certificate that has expired."""


class Closed(Failure):
    """A node has closed the connection."""


class NoAnswer(Failure):
    """A node has not replied within the timeout."""


class Refused(Failure):
    """A node replied with an error that ends the operation. ``reply`` is the error."""

    def __init__(self, message: str, reply: ReplyError) -> None:
        super().__init__(message)
        self.reply = reply


def is_loading(reply: Reply) -> bool:
    """Whether a reply is LOADING, so that the request must be retried."""
    return isinstance(reply, ReplyError) and reply.code == "LOADING"


def _advice_for(error: ReplyError, how_to_log_in: str) -> str:
    if error.code == "NOAUTH" or (error.code == "WRONGPASS" and how_to_log_in != HOW_TO_LOG_IN):
        return f" ({how_to_log_in})"
    if says(error, Error.NO_CLUSTER):
        return " (it is a standalone server or an endpoint port; give the port of a cluster node)"
    return ""


class Client:
    """A connection to one node; made by ``connect``."""

    def __init__(self, address: Address, stream: Stream, timeout: float, how_to_log_in: str = HOW_TO_LOG_IN) -> None:
        self._how_to_log_in = how_to_log_in
        self.address = address
        self.timeout = timeout
        self._stream = stream
        self._reader = hiredis.Reader(replyError=ReplyError, notEnoughData=_INCOMPLETE)

    @property
    def ip(self) -> str:
        """The IP address that the host resolved to on connecting, as CLUSTER MEET needs it."""
        return str(plain(self._stream).socket.getpeername()[0])

    async def call(self, *words: str | int | bytes) -> Reply:
        """Sends one request and returns its reply, even an error. Raises Failure on timeout."""
        return (await self.many([words]))[0]

    async def many(self, requests: Sequence[Sequence[str | int | bytes]], portion_size: int = PORTION) -> list[Reply]:
        """Sends requests in batches and returns their replies in order, even errors. Raises Failure as ``call``
        does."""
        replies: list[Reply] = []
        for start in range(0, len(requests), portion_size):
            portion = requests[start : start + portion_size]
            data = b"".join(
                hiredis.pack_command(tuple(words))  # type: ignore[arg-type]  # its stub says a tuple of one
                for words in portion
            )
            replies += await self.exchange(data, len(portion))
        return replies

    async def exchange(self, data: bytes, count: int) -> list[Reply]:
        """As ``many``, for so many requests that are encoded already."""
        timeout = self.timeout * (1 + len(data) // _BYTES_A_TIMEOUT)
        try:
            with trio.fail_after(timeout):
                if len(data) > _BUFFERED:
                    return await self._receive_while_sending(data, count)
                await self._stream.send_all(data)
                return await self._receive(count)
        except trio.TooSlowError:
            raise NoAnswer(f"{self.address} did not answer within {timeout:g} s") from None
        except trio.BrokenResourceError, trio.ClosedResourceError:
            raise Closed(f"{self.address} closed the connection") from None
        except hiredis.ProtocolError as error:
            raise Failure(f"{self.address} does not speak the Redis protocol: {error}") from None

    async def ask(self, *words: str | int | bytes) -> Reply:
        """As ``call``, but an error reply is raised as a Refused that names node and command."""
        reply = await self.call(*words)
        if isinstance(reply, ReplyError):
            shown = "AUTH" if words[0] == "AUTH" else " ".join(str(word) for word in words[:2]).upper()
            advice = _advice_for(reply, self._how_to_log_in)
            raise Refused(f"{self.address} answered {shown} with: {reply.text}{advice}", reply)
        return reply

    async def text(self, *words: str | int) -> str:
        """As ``ask``, for commands whose reply is a text (INFO, CLUSTER NODES)."""
        reply = await self.ask(*words)
        if not isinstance(reply, bytes):
            raise Failure(f"{self.address} answered {words[0]} with a reply that is not a string")
        return reply.decode("utf-8", "replace")

    async def number(self, *words: str | int) -> int:
        """As ``ask``, for commands whose reply is an integer (DBSIZE)."""
        reply = await self.ask(*words)
        if not isinstance(reply, int):
            raise Failure(f"{self.address} answered {words[0]} with a reply that is not an integer")
        return reply

    async def refusal(self, *words: str | int) -> ReplyError | None:
        """The error with which the node would reject a command before running it. The command is only queued in a
        transaction, so a node that does not allow MULTI and DISCARD tells nothing."""
        discarded = await self.call("DISCARD")
        if not says(discarded, Error.NO_TRANSACTION):
            return None
        if isinstance(await self.call("MULTI"), ReplyError):
            return None
        queued, _ = await self.many([words, ("DISCARD",)])
        return queued if isinstance(queued, ReplyError) else None

    async def require(self, command: str, *arguments: str | int) -> None:
        """Raises Failure if the node has disabled a command, or denies it to this user."""
        error = await self.refusal(*command.split(), *arguments)
        if error is not None and (error.code == "NOPERM" or says(error, Error.UNKNOWN_COMMAND)):
            raise Unchanged(f"this needs {command}, which {self.address} does not allow: {error.text.strip()}")

    async def snapshot(self, take: Callable[[bytes], object]) -> int:
        """SYNC: passes on the node's snapshot in chunks and returns its size. The connection is unusable afterwards.

        Raises Failure.
        """
        try:
            await self._stream.send_all(b"SYNC\r\n")
            line, data = await self._first_line()
            if line[:1] != b"$" or not line[1:].isdigit():
                raise Failure(f"{self.address} answered SYNC with: {line.decode('utf-8', 'replace').lstrip('-')}")
            size, got = int(line[1:]), 0
            while True:
                data = data[: size - got]
                take(data)
                got += len(data)
                if got == size:
                    return size
                with trio.fail_after(self.timeout):
                    data = bytes(await self._stream.receive_some(READ_SIZE))
                if not data:
                    raise trio.BrokenResourceError
        except trio.TooSlowError:
            raise Failure(f"{self.address} sent nothing for {self.timeout:g} s") from None
        except trio.BrokenResourceError, trio.ClosedResourceError:
            raise Failure(f"{self.address} closed the connection before the snapshot was complete") from None

    async def _first_line(self) -> tuple[bytes, bytes]:
        """The first non-empty line and the bytes after it. Empty lines are keepalives while the snapshot is created."""
        data = b""
        while True:
            data = data.lstrip(b"\r\n")
            line, end, rest = data.partition(b"\r\n")
            if end:
                return line, rest
            with trio.fail_after(self.timeout):
                more = await self._stream.receive_some(READ_SIZE)
            if not more:
                raise trio.BrokenResourceError
            data += more

    async def aclose(self) -> None:
        """Ends the connection at once."""
        await trio.aclose_forcefully(self._stream)

    async def _receive_while_sending(self, data: bytes, count: int) -> list[Reply]:
        """A node stops reading the requests of a client that leaves too many replies unread."""

        async def send() -> None:
            with suppress(trio.BrokenResourceError, trio.ClosedResourceError):  # Receiving notices that too.
                await self._stream.send_all(data)

        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(send)
                replies = await self._receive(count)
        except BaseExceptionGroup as group:
            error = group.exceptions[0]
            raise error from error.__cause__
        return replies

    async def _receive(self, count: int) -> list[Reply]:
        replies: list[Reply] = []
        while True:
            replies += islice(iter(self._reader.gets, _INCOMPLETE), count - len(replies))
            if len(replies) == count:
                return replies
            data = bytes(await self._stream.receive_some(READ_SIZE))
            if not data:
                raise trio.BrokenResourceError
            self._reader.feed(data)


@asynccontextmanager
async def connect(address: Address, access: Access) -> AsyncIterator[Client]:
    """An authenticated ``Client`` for the block. Raises Failure if connecting or authenticating fails."""
    client = Client(address, await _reach(address, access), access.timeout, access.how_to_log_in)
    try:
        try:
            await _log_in(client, access)
        except Closed as closed:
            raise Closed(closed.message + await _why_closed(address, access)) from None
        yield client
    finally:
        await client.aclose()


async def _reach(address: Address, access: Access) -> Stream:
    stream = None
    try:
        with trio.fail_after(access.timeout):
            stream = await trio.open_tcp_stream(address.host, address.port)
            return await _secured(stream, address, access)
    except trio.TooSlowError:
        text = f"{address} cannot be reached: no answer within {access.timeout:g} s"
        if stream is None:
            raise Unreachable(text) from None
        raise NoHandshake(f"{text} (a port without TLS does not answer {access.tls_switch})") from None
    except OSError as error:
        raise Unreachable(f"{address} cannot be reached: {why(error)}") from None
    except trio.BrokenResourceError as error:
        text, cause = f"{address} cannot be reached over TLS: {why(error)}", error.__cause__
        if not isinstance(cause, ssl.SSLCertVerificationError):
            advice = f"it may be a port without TLS, or require a client certificate: {_certificate_options(access)}"
        elif cause.verify_code == _EXPIRED:
            advice = "renew the certificate's files on its host, and restart the node"
            raise ExpiredCertificate(f"{text} ({cause.verify_message}; {advice})") from None
        else:
            advice = f"{cause.verify_message}; {access.option_prefix}cacert names the CA that has signed it"
        raise TlsFailure(f"{text} ({advice})") from None


def _certificate_options(access: Access) -> str:
    return f"{access.option_prefix}cert and {access.option_prefix}key"


async def _log_in(client: Client, access: Access) -> None:
    if access.password is not None:
        credentials = (access.user, access.password) if access.user else (access.password,)
        await client.ask("AUTH", *credentials)
    # Turn off cluster-proxy for this connection, to see this node's own data. Servers that reject this have no proxy.
    reply = await client.call("CLIENT", "CAPA", "cluster")
    if isinstance(reply, ReplyError) and says(reply, Error.TURNED_AWAY):
        raise Refused(f"{client.address} refuses the connection: {reply.text}", reply)


async def _why_closed(address: Address, access: Access) -> str:
    """The likely reason why a node has closed a connection before its first reply, as the end of a sentence."""
    if access.tls is not None:  # TLS 1.3 checks the client only after its handshake has ended
        return (
            " after the TLS handshake: it probably wants a client certificate from its CA "
            f"({_certificate_options(access)}), which must not have expired"
        )
    if await speaks_tls(address, access.timeout):
        options = f"{access.option_prefix}cacert, {_certificate_options(access)}"
        return f": it speaks TLS there (use {access.tls_switch}, with {options} as needed)"
    return ""


async def speaks_tls(address: Address, seconds: float) -> bool:
    """Whether a port presents a certificate within that time."""
    trusting_none = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # so the handshake ends at the node's certificate
    try:
        with trio.move_on_after(seconds):
            await trio.aclose_forcefully(await open_stream(address, Access(tls=trusting_none)))
    except (OSError, trio.BrokenResourceError) as error:
        return isinstance(error.__cause__, ssl.SSLCertVerificationError)
    return False


async def open_stream(address: Address, access: Access) -> Stream:
    """A connection, over TLS if ``access`` has a context. Raises OSError, and BrokenResourceError where TLS fails."""
    return await _secured(await trio.open_tcp_stream(address.host, address.port), address, access)


async def _secured(stream: trio.SocketStream, address: Address, access: Access) -> Stream:
    if access.tls is None:
        return stream
    secure = trio.SSLStream(stream, access.tls, server_hostname=address.host)
    try:
        await secure.do_handshake()
    except BaseException:
        await trio.aclose_forcefully(stream)
        raise
    return secure


def why(error: BaseException) -> str:
    """The bare reason inside an OSError, which trio wraps once for every address that it has tried."""
    while True:
        inner = error.exceptions[0] if isinstance(error, BaseExceptionGroup) else error.__cause__
        if inner is None:
            break
        error = inner
    if isinstance(error, ssl.SSLError):
        return str(getattr(error, "reason", None) or error).lower().replace("_", " ")
    if isinstance(error, OSError) and error.errno is not None and error.errno > 0:
        return os.strerror(error.errno).lower()
    return (getattr(error, "strerror", None) or str(error)).lower()  # names that cannot be resolved


async def each[K, T](keys: Sequence[K], work: Callable[[K], Awaitable[T]]) -> list[T | Failure]:
    """Runs ``work`` for all ``keys`` concurrently and returns the results in order, with Failures as values."""
    results: dict[int, T | Failure] = {}
    limit = trio.CapacityLimiter(AT_ONCE)

    async def one(index: int, key: K) -> None:
        async with limit:
            try:
                results[index] = await work(key)
            except Failure as failure:
                results[index] = failure

    async with trio.open_nursery() as nursery:
        for index, key in enumerate(keys):
            nursery.start_soon(one, index, key)
    return [results[index] for index in range(len(keys))]


def all_or_first_failure[T](results: Sequence[T | Failure]) -> list[T]:
    """The results of ``each`` if every one of them is good; otherwise raises the first Failure."""
    good: list[T] = []
    for result in results:
        if isinstance(result, Failure):
            raise result
        good.append(result)
    return good
