"""The two sides of a comparison. Each runs a client's request and returns the output."""

import re
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from shardkv.config import Config
from tests.support.endpoints import Front
from tests.support.engine_client import EngineClient
from tests.support.processes import Server
from tests.support.production import APP
from tests.support.wire import Client, request

#: Two clients that send generated commands, one that receives keyspace events, and one that inspects the data.
WORKERS: Final = (0, 1)
LISTENER: Final = 2
INSPECTOR: Final = 3
EVENTS: Final = b"__*key*__:*"
#: Redis 8 frees the keys in the background, and answers when that is done.
FLUSHES: Final = (b"FLUSHALL", b"FLUSHDB")
#: Maximum wait for a flush after the last output.
FLUSHED_SECONDS: Final = 3.0
_ANSWERED: Final = re.compile(rb"(^|\n)[+-]")
_ID: Final = re.compile(rb"^<id:([01])>$")


@dataclass(frozen=True, slots=True)
class Setup:
    """What a sequence begins with: options, and which protocol the workers and the listener speak."""

    options: Mapping[str, str]
    resp3: bool


class Side(Protocol):
    """A server with the clients of one sequence."""

    clock_can_be_set: bool
    ids: list[bytes]  #: of the clients

    def begin(self, setup: Setup, ids: Sequence[bytes]) -> None:
        """Reset the data, options and clients. The clients get these IDs if the side can choose them."""

    def ask(self, client: int, words: Sequence[bytes], *, waits: bool) -> bytes:
        """Send a request and return the client's output, which is empty if it blocked. ``waits``: it may block."""

    def ask_all(self, requests: Sequence[Sequence[bytes]]) -> list[bytes]:
        """The inspector's requests and their replies."""

    def heard(self, client: int) -> bytes:
        """The pushes and delayed replies that a client has received since the last call."""

    def settle(self) -> None:
        """Return when all that was sent is done and answered."""

    def at(self, milliseconds: int) -> None:
        """The Unix time of the request that comes next, for a side with a clock that can be set."""


class InProcess:
    """The engine in this process, one for all sequences; its clock follows the other side's."""

    clock_can_be_set = True

    def __init__(self) -> None:
        config = Config()
        config.assign(Config.options["enable-debug-command"], "yes")
        self.inspector = EngineClient(config=config)
        self.clients: list[EngineClient] = []
        self.ids: list[bytes] = []

    def begin(self, setup: Setup, ids: Sequence[bytes]) -> None:
        """No keys, new clients, with the ids of the other side's."""
        for client in self.clients[:INSPECTOR]:
            self.inspector.engine.clients.disconnect(client.session)
        self.clients = []
        for client_id in ids[:INSPECTOR]:
            self.inspector.engine.clients.next_session = int(client_id)
            self.clients.append(self.inspector.other(resp3=setup.resp3))
        self.clients.append(self.inspector)
        self.ids = [b"%d" % client.session.id for client in self.clients]
        assert len(set(self.ids)) == len(self.clients)
        self.at(now())
        self.inspector("FLUSHALL")
        for name, value in setup.options.items():
            self.inspector("CONFIG", "SET", name, value)
        self.clients[LISTENER].raw("PSUBSCRIBE", EVENTS)

    def ask(self, client: int, words: Sequence[bytes], *, waits: bool) -> bytes:
        """See ``Side``."""
        asking = self.clients[client]
        asking.send(*_with_ids(words, self.ids))
        return asking.taken()

    def ask_all(self, requests: Sequence[Sequence[bytes]]) -> list[bytes]:
        """See ``Side``."""
        return [self.inspector.raw(*words) for words in requests]

    def heard(self, client: int) -> bytes:
        """See ``Side``."""
        return self.clients[client].taken()

    def settle(self) -> None:
        """Nothing is ever in flight. Run lazy freeing, since there is no background task."""
        self.inspector.engine.keys.databases.free(lambda: False)

    def at(self, milliseconds: int) -> None:
        """The engine's clock only goes forward."""
        if milliseconds > self.inspector.now:
            self.inspector.now = milliseconds


class Process:
    """A server process, with new connections for each sequence."""

    clock_can_be_set = False

    def __init__(self, server: Server) -> None:
        self.server = server
        self.clients: list[Client] = []
        self.ids: list[bytes] = []
        self._by_relays: list[Client] = []

    def begin(self, setup: Setup, ids: Sequence[bytes]) -> None:
        """The clients are new, so that nothing of the last sequence is left."""
        self.close()
        self.clients = [self.connect(client) for client in range(4)]
        self._by_relays = [self.server.client() for _ in range(3 if isinstance(self.server, Front) else 0)]
        inspector = self.clients[INSPECTOR]
        inspector.must("FLUSHALL")
        inspector.must("DEBUG", "SET-ACTIVE-EXPIRE", "0")  # or keys would expire unpredictably
        inspector.must("CONFIG", "SET", *(word for pair in setup.options.items() for word in pair))
        for client in self.clients[:INSPECTOR] if setup.resp3 else ():
            client.must("HELLO", "3")
        self.ids = [b"%d" % client.must("CLIENT", "ID") for client in self.clients]
        self.clients[LISTENER].raw("PSUBSCRIBE", EVENTS)

    def connect(self, client: int) -> Client:
        return self.server.client()

    def close(self) -> None:
        """Ends the connections."""
        for client in self.clients + self._by_relays:
            client.close()

    def ask(self, client: int, words: Sequence[bytes], *, waits: bool) -> bytes:
        """See ``Side``."""
        asking = self.clients[client]
        asking.send(*_with_ids(words, self.ids))
        if waits:
            self.settle(sum(map(len, words)))
            got = self.heard(client)
            while words[0].upper() in FLUSHES and not _ANSWERED.search(got):
                if not asking.pending(FLUSHED_SECONDS):
                    break  # it waits for something else, and the flush with it
                got += self.heard(client)
            return got
        return asking.read_raw()

    def ask_all(self, requests: Sequence[Sequence[bytes]]) -> list[bytes]:
        """See ``Side``."""
        inspector = self.clients[INSPECTOR]
        inspector.send_bytes(b"".join(request(*words) for words in requests))
        return [inspector.read_raw() for _ in requests]

    def settle(self, length: int = 0) -> None:
        """Return when all that was sent is done and answered.

        A server handles all clients in one round and replies at its end, so nothing is in flight after two rounds. A
        request longer (``length``) than one read takes more rounds, and each relay has rounds of its own.
        """
        for _ in range(2 + length // 8192):
            for client in self._by_relays or [self.clients[INSPECTOR]]:
                client.must("PING")

    def heard(self, client: int) -> bytes:
        """See ``Side``; it is all there once the side has settled."""
        return received(self.clients[client])

    def at(self, milliseconds: int) -> None:
        """A real server has a clock of its own."""


class Guarded(Process):
    """A server with the password and the user of the production configuration. The inspector is the operator, and the
    others are the application."""

    def __init__(self, server: Server, connect: Callable[..., Client], password: str) -> None:
        super().__init__(server)
        self._logins = [APP] * INSPECTOR + [(password,)]
        self._connect = connect

    def settle(self, length: int = 0) -> None:
        """With quorum, the reply to PING does not wait for earlier writes, but the reply to DBSIZE does."""
        super().settle(length)
        self.clients[INSPECTOR].must("DBSIZE")
        super().settle()

    def connect(self, client: int) -> Client:
        connection = self._connect()
        connection.must("AUTH", *self._logins[client])
        return connection

    def ask(self, client: int, words: Sequence[bytes], *, waits: bool) -> bytes:
        """RESET logs a client out, so it logs in again."""
        got = super().ask(client, words, waits=waits)
        if got.endswith(b"+RESET\r\n"):
            self.clients[client].must("AUTH", *self._logins[client])
        return got


def received(client: Client) -> bytes:
    """All unread bytes of a client."""
    parts = []
    while client.pending():
        parts.append(client.read_raw())
    return b"".join(parts)


def now() -> int:
    """The time of this machine in Unix milliseconds, which is a redis-server's as well."""
    return int(time.time() * 1000)


def _with_ids(words: Sequence[bytes], ids: Sequence[bytes]) -> list[bytes]:
    """The words with each side's own client ids in place of ``<id:0>`` and ``<id:1>``."""
    found = []
    for word in words:
        match = _ID.match(word)
        found.append(ids[int(match[1])] if match else word)
    return found
