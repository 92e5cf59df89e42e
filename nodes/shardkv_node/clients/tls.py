"""TLS: contexts for incoming and outgoing connections, and a non-blocking socket for the reactor.

CONFIG SET creates new contexts; existing connections keep theirs.
"""

import errno
import os
import socket
import ssl
import time
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, Any, Final, NoReturn, cast

import trio

from shardkv.extensions import SharedField
from shardkv.utf8 import to_bytes

from ..process.periodic import UNTIL_WOKEN, poll
from .certificates import expiry_times, try_handshake
from .pem import trouble, why

if TYPE_CHECKING:
    from shardkv.config import Config

type Say = Callable[[str, str], None]
#: A connection that a task reads and writes: plain, or inside TLS.
type Stream = trio.SocketStream | trio.SSLStream[trio.SocketStream]

#: The most that one TLS record holds.
RECORD: Final = 16384
#: Seconds between checks of whether automatic reloading has been turned on.
_IDLE_SECONDS: Final = 1.0
#: INFO repeats the trial handshake after so many seconds, or when a certificate has expired. After a failure it does
#: so sooner, because a certificate may become valid.
_TRIAL_SECONDS: Final = 600
_RETRIAL_SECONDS: Final = 60
_VERSIONS: Final = {
    "tlsv1": ssl.OP_NO_TLSv1,
    "tlsv1.1": ssl.OP_NO_TLSv1_1,
    "tlsv1.2": ssl.OP_NO_TLSv1_2,
    "tlsv1.3": ssl.OP_NO_TLSv1_3,
}
_NO_AUTHORITY: Final = (
    "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication or "
    "tls-auth-clients are enabled!"
)
_BAD_PROTOCOLS: Final = (
    "Invalid tls-protocols specified. Use a combination of 'TLSv1', 'TLSv1.1', 'TLSv1.2' and 'TLSv1.3'."
)


class TlsFault(Exception):
    """The TLS options are invalid; ``str()`` is one line for the log."""


class UnusableCertificate(TlsFault):
    """The node's peers would refuse the new certificate."""


def clear_openssl_errors() -> None:
    """Empty this thread's OpenSSL error queue. Call it after a system error on a TLS socket.

    CPython can leave that error in the queue (gh-148594), and the next connection that has to wait then fails with it.
    ``ssl`` has no function for this, but rejecting a cipher list clears the queue.
    """
    with suppress(ssl.SSLError):
        _scratch_context().set_ciphers("none")


@cache
def _scratch_context() -> ssl.SSLContext:
    return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


class _Closed:
    """In place of a TLS connection that has been closed."""

    @staticmethod
    def read(_: object) -> NoReturn:
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))

    write = read


class SecureSocket:
    """A non-blocking TLS socket with the few socket methods that the node uses.

    ``recv`` and ``send`` drive the handshake, and raise BlockingIOError during it and where a plain socket would. A
    failed handshake is an OSError.
    """

    __slots__ = ("_log", "_records", "_secure", "fileno", "getpeername", "getsockname", "on_established", "setsockopt")

    def __init__(self, secure: ssl.SSLSocket, log: Say) -> None:
        self._secure = secure
        self._records: SharedField[Any] = getattr(
            secure, "_sslobj", secure
        )  # the C object, without the checks in Python
        self._log = log
        self.fileno = secure.fileno
        self.getpeername = secure.getpeername
        self.getsockname = secure.getsockname
        self.setsockopt = secure.setsockopt
        #: called once after the handshake, before the first bytes are returned
        self.on_established: SharedField[Callable[[SecureSocket], None] | None] = None

    def peer_names(self, field: str) -> list[bytes]:
        """The first common name (``CN``) or the URIs (``URI``) of the peer's certificate, if it was verified."""
        certificate: dict[str, Any] = self._secure.getpeercert() or {}
        if field == "URI":
            return [name.encode() for kind, name in certificate.get("subjectAltName", ()) if kind == "URI"]
        subject = certificate.get("subject", ())
        return [name.encode() for part in subject for kind, name in part if kind == "commonName"][:1]

    def shake_hands(self) -> None:
        """Take the next step of the handshake. Raises BlockingIOError until it is complete, and OSError."""
        try:
            self._records.do_handshake()
        except OSError as error:
            self.after_failed_read(error)
            raise

    def recv(self, most: int) -> bytes:
        """Records that have arrived, up to about ``most`` bytes and the first short one; empty at the end."""
        piece = self.read_record()
        if len(piece) < RECORD:
            return piece
        pieces = [piece]
        with suppress(BlockingIOError):
            while len(piece) == RECORD and len(pieces) * RECORD < most:
                pieces.append(piece := self.read_record())  # the end of input is reported again by the next call
        return b"".join(pieces)

    def read_record(self) -> bytes:
        """One whole record, because the poller could not see a rest that is buffered here."""
        try:
            data: bytes = self._records.read(RECORD)
        except OSError as error:
            return self.after_failed_read(error)
        if self.on_established is not None and data:
            established, self.on_established = self.on_established, None
            established(self)
        return data

    def after_failed_read(self, error: OSError) -> bytes:
        """Return the end of input, or raise as a plain socket would."""
        if isinstance(error, ssl.SSLWantReadError | ssl.SSLWantWriteError):
            raise BlockingIOError from None
        if isinstance(error, ssl.SSLEOFError):
            return b""
        if isinstance(error, ssl.SSLError):
            self._log("verbose", f"Error accepting a client connection: {error.reason or error}")
        else:
            clear_openssl_errors()
        raise error

    def send(self, data: bytes | memoryview) -> int:
        """Send what the socket accepts; returns the number of bytes."""
        sent, size = 0, len(data)
        while sent < size:
            try:
                sent += self._records.write(
                    data if size <= RECORD and not sent else memoryview(data)[sent : sent + RECORD]
                )
            except ssl.SSLWantReadError, ssl.SSLWantWriteError:
                if sent:
                    break
                raise BlockingIOError from None
            except OSError:
                clear_openssl_errors()
                raise
        return sent

    def close(self) -> None:
        """Send close_notify if that does not block, and close."""
        self._records = _Closed  # the descriptor may soon be another connection's
        try:
            self._secure.unwrap()
        except ssl.SSLError, ValueError:
            pass  # it would have to wait for the peer, or there was no handshake
        except OSError:
            clear_openssl_errors()
        self._secure.close()

    def dup(self) -> SharedSocket:
        """A second handle for sending on this connection."""
        return SharedSocket(self)

    def shutdown(self, how: int) -> None:
        """Shut the TCP connection down without close_notify."""
        socket.socket.shutdown(self._secure, how)


class SharedSocket:
    """A second handle of a TLS connection. It has its own descriptor to wait on, and closes only that."""

    __slots__ = ("_secure", "_waited")

    def __init__(self, secure: SecureSocket) -> None:
        self._secure = secure
        self._waited = os.dup(secure.fileno())

    def fileno(self) -> int:
        """The descriptor to wait on."""
        return self._waited

    def send(self, data: bytes | memoryview) -> int:
        """Send on the connection. Raises OSError once that is closed."""
        return self._secure.send(data)

    def setsockopt(self, level: int, option: int, value: int) -> None:
        """Set an option of the TCP socket."""
        self._secure.setsockopt(level, option, value)

    def shutdown(self, how: int) -> None:
        """End the connection."""
        self._secure.shutdown(how)

    def close(self) -> None:
        """Close this handle's descriptor."""
        os.close(self._waited)

    def __enter__(self) -> SharedSocket:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()


#: A socket that only sends, and that others may use as well.
type Sharing = socket.socket | SharedSocket


class Tls:
    """The contexts of one node. None of them exists before an option asks for TLS."""

    def __init__(self, config: Config, log: Say) -> None:
        self._config = config
        self._log = log
        self._server: ssl.SSLContext | None = None
        self._client: ssl.SSLContext | None = None
        self._taken: list[tuple[int, int]] = []  #: the files as they were when the contexts were made
        self._expiry: dict[str, int] = {}  #: the Unix time at which the "server", "client" and "ca" certificates expire
        self._trial: tuple[object, str] = None, ""  #: the circumstances and the result of the last trial handshake

    def restorer(self) -> Callable[[], None]:
        """A function that brings the current contexts back."""
        current = self._server, self._client, self._taken, self._expiry

        def restore() -> None:
            self._server, self._client, self._taken, self._expiry = current

        return restore

    @property
    def wanted(self) -> bool:
        """Whether any option asks for TLS."""
        config = self._config
        return bool(config.tls_port or config.tls_replication or config.tls_cluster)

    def renew(self) -> None:
        """Create contexts from the current options. Raises TlsFault and then changes nothing."""
        if not self.wanted:
            return
        config = self._config
        if not config.tls_cert_file:
            raise TlsFault("No tls-cert-file configured!")
        if not config.tls_key_file:
            raise TlsFault("No tls-key-file configured!")
        trusts = bool(config.tls_ca_cert_file or config.tls_ca_cert_dir)
        if not trusts and (config.tls_auth_clients != "no" or config.tls_cluster or config.tls_replication):
            raise TlsFault(_NO_AUTHORITY)
        files = self._files()  # before they are read, so that a change in between is noticed
        server = self._context(ssl.PROTOCOL_TLS_SERVER)
        self._present(server, config.tls_cert_file, config.tls_key_file, config.tls_key_file_pass)
        self._tune_server(server)
        client = self._context(ssl.PROTOCOL_TLS_CLIENT)
        client.check_hostname = False  # nodes are identified by address and certificate authority
        client.verify_mode = ssl.CERT_REQUIRED
        if config.tls_client_cert_file and config.tls_client_key_file:
            secret = config.tls_client_key_file_pass
            self._present(client, config.tls_client_cert_file, config.tls_client_key_file, secret)
        else:
            self._present(client, config.tls_cert_file, config.tls_key_file, config.tls_key_file_pass)
        if (config.tls_cluster or config.tls_replication) and (refusal := try_handshake(server, client)):
            text = f"Other nodes {'would' if refusal.certain else 'may'} refuse this node: {refusal.text}"
            # A node that has nothing better still starts, because it may hold the only copy of some data.
            if refusal.certain and config.cluster_enabled and self._server is not None and not self.problem():
                raise UnusableCertificate(text)
            self._log("warning", f"WARNING {text}")
        self._server, self._client, self._taken = server, client, files
        self._read_expiry()

    def _read_expiry(self) -> None:
        config = self._config
        paths = {"server": config.tls_cert_file, "client": config.tls_client_cert_file, "ca": config.tls_ca_cert_file}
        self._expiry = {kind: min(times) for kind, path in paths.items() if path and (times := expiry_times(path))}
        for kind, moment in self._expiry.items():
            if moment <= time.time():
                self._log("warning", f"WARNING A certificate in {paths[kind]} has expired")

    def problem(self) -> str:
        """Why every peer would now refuse the certificate in use; empty if there is no such reason."""
        if (
            self._server is None
            or self._client is None
            or not (self._config.tls_cluster or self._config.tls_replication)
        ):
            return ""
        now = time.time()
        period = _RETRIAL_SECONDS if self._trial[1] else _TRIAL_SECONDS
        turn = (now + os.getpid()) // period  # The nodes of a host should not all try in the same second.
        circumstances = self._server, turn, [moment + 1 < now for moment in self._expiry.values()]
        if circumstances != self._trial[0]:
            refusal = try_handshake(self._server, self._client)
            self._trial = circumstances, refusal.text if refusal and refusal.certain else ""
        return self._trial[1]

    def info_fields(self) -> list[tuple[str, int | str]]:
        """The fields of INFO. Those of the expiry have Valkey's names, and are negative after it."""
        if not self._expiry or not self.wanted:
            return []
        now, problem = int(time.time()), self.problem()
        left = [(f"tls_{kind}_cert_expires_in_seconds", moment - now) for kind, moment in self._expiry.items()]
        return [*left, *([("tls_cert_problem", problem)] if problem else [])]

    def _files(self) -> list[tuple[int, int]]:
        """The files' modification times and identities. A file that is being replaced is missed once."""
        config = self._config
        paths = [config.tls_cert_file, config.tls_key_file, config.tls_client_cert_file, config.tls_client_key_file]
        found = []
        for path in filter(None, [*paths, config.tls_ca_cert_file, config.tls_ca_cert_dir, config.tls_dh_params_file]):
            with suppress(OSError):
                state = os.stat(path)
                found.append((state.st_mtime_ns, state.st_ino))
        return found

    async def watch_files(self) -> None:
        """Reload changed certificates every ``tls-auto-reload-interval``. Invalid ones are logged once and not used."""
        while True:
            if self._config.tls_auto_reload_interval:
                await trio.sleep(self._config.tls_auto_reload_interval)
            else:
                await poll(_IDLE_SECONDS, lambda: self._config.tls_auto_reload_interval, lambda: UNTIL_WOKEN)
            files = self._files()
            if not self._config.tls_auto_reload_interval or not self.wanted or files == self._taken:
                continue
            self._taken = files
            try:
                self.renew()
            except TlsFault as fault:
                self._log("warning", f"Cannot reload TLS certificates and keys: {fault}")
            else:
                self._log("notice", "TLS certificates and keys reloaded")

    def _context(self, protocol: ssl._SSLMethod) -> ssl.SSLContext:
        """The settings for both directions: versions, ciphers and trusted authorities."""
        config = self._config
        context = ssl.SSLContext(protocol)
        context.minimum_version = ssl.TLSVersion.MINIMUM_SUPPORTED if config.tls_protocols else ssl.TLSVersion.TLSv1_2
        context.options |= ssl.OP_NO_COMPRESSION | ssl.OP_NO_RENEGOTIATION
        versions = config.tls_protocols.lower().split()
        if any(version not in _VERSIONS for version in versions):
            raise TlsFault(_BAD_PROTOCOLS)
        for version, forbidden in _VERSIONS.items():
            if versions and version not in versions:
                context.options |= forbidden
        if config.tls_ciphers:
            try:
                context.set_ciphers(config.tls_ciphers)
            except ssl.SSLError as error:
                raise TlsFault(f"Failed to configure ciphers: {config.tls_ciphers}") from error
        if config.tls_ciphersuites:
            self._choose_suites(context)
        self._trust(context)
        return context

    def _choose_suites(self, context: ssl.SSLContext) -> None:
        """Set the TLS 1.3 suites. Python before 3.15 cannot, so the option is refused there."""
        suites = self._config.tls_ciphersuites
        if not hasattr(context, "set_ciphersuites"):
            raise TlsFault("tls-ciphersuites needs Python 3.15 or later; leave it empty for the library's choice")
        try:
            context.set_ciphersuites(suites)
        except ssl.SSLError as error:
            raise TlsFault(f"Failed to configure ciphersuites: {suites}") from error

    def _trust(self, context: ssl.SSLContext) -> None:
        """Load the CA certificates; without any, no peer is trusted."""
        file, folder = self._config.tls_ca_cert_file, self._config.tls_ca_cert_dir
        if not file and not folder:
            return
        try:
            context.load_verify_locations(file or None, folder or None)
        except OSError as error:
            raise TlsFault(
                f"Failed to configure CA certificate(s) file/directory: {file or folder}: {why(error)}"
            ) from error

    def _present(self, context: ssl.SSLContext, certificate: str, key: str, secret: str) -> None:
        """Load this side's certificate and key."""
        try:
            # Never ask a terminal for the password of a key.
            context.load_cert_chain(certificate, key, password=lambda: to_bytes(secret))
        except OSError as error:
            reason = trouble(certificate, key, error, password=bool(secret))
            raise TlsFault(f"Failed to load certificate {certificate} and private key {key}: {reason}") from error
        except ValueError as error:
            raise TlsFault(f"Failed to load private key: {key}: {error}") from error

    def _tune_server(self, context: ssl.SSLContext) -> None:
        config = self._config
        needs = {"no": ssl.CERT_NONE, "optional": ssl.CERT_OPTIONAL, "yes": ssl.CERT_REQUIRED}
        context.verify_mode = needs[config.tls_auth_clients]
        if config.tls_prefer_server_ciphers:
            context.options |= ssl.OP_CIPHER_SERVER_PREFERENCE
        else:
            context.options &= ~ssl.OP_CIPHER_SERVER_PREFERENCE
        if not config.tls_session_caching:
            context.options |= ssl.OP_NO_TICKET
            context.num_tickets = 0
        if config.tls_dh_params_file:
            try:
                context.load_dh_params(config.tls_dh_params_file)
            except OSError as error:
                raise TlsFault(f"Failed to load DH params file: {config.tls_dh_params_file}: {why(error)}") from error

    # ---- connections

    def welcome(self, sock: socket.SocketType) -> SecureSocket:
        """Wrap a client's socket in TLS; ``sock`` must not be used afterwards. Raises OSError."""
        assert self._server is not None, "no TLS context for incoming connections"
        return SecureSocket(self._wrapped(self._server, sock, server=True), self._log)

    def server_context(self) -> ssl.SSLContext | None:
        """The context for incoming connections, if any option asks for TLS."""
        return self._server if self.wanted else None

    async def enter(self, sock: socket.socket) -> SecureSocket:
        """Wrap a socket to another node, and verify that node's certificate. Raises OSError."""
        assert self._client is not None, "no TLS context for outgoing connections"
        return await self._shake_hands(self._wrapped(self._client, sock, server=False))

    async def admit(self, sock: socket.socket) -> SecureSocket:
        """The other side of ``enter``."""
        assert self._server is not None, "no TLS context for incoming connections"
        return await self._shake_hands(self._wrapped(self._server, sock, server=True))

    async def _shake_hands(self, secure: ssl.SSLSocket) -> SecureSocket:
        try:
            while True:
                try:
                    secure.do_handshake()
                except ssl.SSLWantReadError:
                    await trio.lowlevel.wait_readable(secure)
                except ssl.SSLWantWriteError:
                    await trio.lowlevel.wait_writable(secure)
                else:
                    return SecureSocket(secure, self._log)
        except BaseException:
            clear_openssl_errors()
            secure.close()
            raise

    @staticmethod
    def _wrapped(context: ssl.SSLContext, sock: socket.SocketType, server: bool) -> ssl.SSLSocket:
        sock.setblocking(False)
        secure = context.wrap_socket(cast("socket.socket", sock), server_side=server, do_handshake_on_connect=False)
        if getattr(secure, "_sslobj", secure) is None:  # the peer has reset the connection already
            secure.close()
            raise ConnectionResetError(errno.ECONNRESET, os.strerror(errno.ECONNRESET))
        return secure

    def wrapped(self, connection: socket.socket) -> ssl.SSLSocket:
        """Wrap a blocking outgoing socket in TLS. Raises OSError."""
        assert self._client is not None
        return self._client.wrap_socket(connection)

    def dialled(self, stream: trio.SocketStream) -> trio.SSLStream[trio.SocketStream]:
        """Wrap an outgoing stream in TLS."""
        assert self._client is not None
        return trio.SSLStream(stream, self._client)


def plain(stream: Stream) -> trio.SocketStream:
    """The underlying TCP stream, which has the addresses and socket options."""
    return stream.transport_stream if isinstance(stream, trio.SSLStream) else stream
