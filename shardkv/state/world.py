"""The interface to the process: files, sockets, forks and the clock. Tests provide their own implementation."""

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, NotRequired, Protocol, TypedDict

if TYPE_CHECKING:
    from ..scripting.debugger import Conversation
    from .session import Session


class ChildFacts(TypedDict):
    """The running save child, as of its last progress report."""

    kind: str  #: rdb, aof, replication
    keys: int  #: written so far
    keys_total: int
    copied: int  #: copy-on-write bytes
    copied_peak: int
    copied_age: float  #: seconds since that was measured
    seconds: float  #: since the fork


class Facts(TypedDict):
    """Measurements of the process. Memory in bytes, CPU in seconds, times in Unix milliseconds."""

    pid: int
    os: str  #: ``uname``: system, release, machine
    python: str  #: version of the interpreter
    compiler: str  #: what built the interpreter
    executable: str  #: absolute path of the program
    config_file: str  #: absolute path, or empty without one
    supervised: str  #: no, upstart, systemd
    multiplexing: str  #: epoll, kqueue, select
    io_threads_active: NotRequired[bool]
    by_endpoint: NotRequired[bool]  #: they are for a client of the endpoint port
    certificates: NotRequired[list[tuple[str, int | str]]]  #: INFO's fields about the TLS certificates
    tcp_port: int
    run_id: str  #: 40 hexadecimal digits, new at every start
    started: int
    rss: int
    memory_total: int  #: of the machine
    cpu_user: float
    cpu_sys: float
    cpu_user_children: float
    cpu_sys_children: float
    cpu_user_main: float
    cpu_sys_main: float
    forks: int
    fork_seconds: float  #: the duration of the last fork
    migrate_connections: int  #: cached connections of MIGRATE
    child: ChildFacts | None


class World(Protocol):
    """The operations that commands need from the node. Each may raise ReplyError or OSError."""

    def rewrite_config(self) -> None:
        """Write the configuration back to its file."""

    def options_changed(self, names: Iterable[str]) -> None:
        """Options have new values: ports, limits, log level are applied."""

    def close(self, session: Session) -> None:
        """Close a client's connection; replies not sent yet are lost."""

    def wake(self, session: Session) -> None:
        """Schedule a session that has output to send or requests to resume."""

    def purge_memory(self) -> None:
        """Release free memory to the operating system, as far as the allocator can."""

    def finish_clients(self, seconds: float, *, force: bool) -> bool:
        """Accept no more clients, and close their connections between two requests. Returns whether all replies and
        published messages have been delivered. Call it again until then, for at most ``seconds``. Raises OSError if the
        node must not stop."""

    def reopen_ports(self) -> None:
        """Accept clients again, because a shutdown has been cancelled."""

    def shutdown(self, *, save: bool | None, force: bool) -> None:
        """Shut down at once. Raises OSError if saving fails, and then the node keeps running."""

    @property
    def saving_child(self) -> str | None:
        """The kind of the child that is active (rdb, aof, replication), or None."""

    def save(self) -> None:
        """Write a snapshot to disk, and wait for it. Raises OSError."""

    def save_in_background(self) -> None:
        """Begin a snapshot in a child. Raises OSError."""

    def cancel_saving(self) -> None:
        """End the child that is active."""

    def reload(self, *, flush: bool, merge: bool) -> None:
        """Load the snapshot from disk, into empty databases if ``flush``. Existing keys are replaced only if ``merge``.
        Raises ReplyError, and then nothing has changed."""

    def rewrite_aof(self) -> None:
        """Start an AOF rewrite in a child. Raises OSError."""

    def reload_aof(self) -> None:
        """Empty all databases and load the AOF. Raises ReplyError."""

    def emptied(self) -> bool:
        """After FLUSHALL: cancel a running snapshot, and save an empty one if there are save points. Returns whether it
        was saved. Errors are logged."""

    def serve_others(self) -> None:
        """Serve other clients during a busy script."""

    def debug_script(self, session: Session, work: Callable[[Conversation], bytes], *, forked: bool) -> bytes | None:
        """Run a debugging session: ``work`` talks to the client and returns the final reply. If ``forked``, a child
        takes over the client and None is returned. Raises OSError if the fork fails."""

    def sleep(self, seconds: float) -> None:
        """Block the whole node (DEBUG SLEEP)."""

    def part_from(self, nodes: frozenset[str]) -> None:
        """Simulate a network partition from these nodes; an empty set ends it. Raises ReplyError."""

    def delay_clients(self, seconds: float) -> None:
        """Delay all clients by this many seconds."""

    def facts(self) -> Facts:
        """Process facts for INFO, measured now."""

    def microseconds(self) -> int:
        """The Unix time in microseconds (TIME, INFO)."""

    def log(self, level: str, text: str) -> None:
        """One line for the log: level is debug, verbose, notice or warning."""

    def secret(self, count: int) -> bytes:
        """``count`` cryptographically random bytes."""

    def read_users(self) -> str:
        """The text of the ACL file (``aclfile``)."""

    def write_users(self, text: str) -> None:
        """Replace the ACL file."""

    def panic(self, text: str) -> None:
        """Exit at once, because continuing would do harm."""

    def migrate(self, batch: Any, done: Callable[[Any], None]) -> None:
        """Send keys to another node (``migrate.MigrateBatch``); ``done`` is called with the ``Outcome``, once."""

    def migrate_now(self, batch: Any) -> Any:
        """``migrate``, blocking the node. Returns the ``Outcome``."""
