"""The engine's access to its process: files, client sockets and the log."""

import os
import platform
import secrets
import shutil
import sys
from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from shardkv.commands.keys.migrate import MigrateBatch, Outcome
from shardkv.config import Config
from shardkv.config.derivation import Derivation
from shardkv.config.schema import set_failed
from shardkv.errors import Loading, ReplyError
from shardkv.scripting.debugger import Conversation
from shardkv.state.client_pause import FOREVER, Reason
from shardkv.state.session import Session
from shardkv.state.world import Facts

from . import platforms
from .clients.listeners import ListenFault, resolve
from .clients.script_debugging import Line, debug_in_a_fork
from .clients.tls import Tls, TlsFault, UnusableCertificate
from .cluster.migration.by_key_blocking import carry_now
from .disk import acl_file
from .disk.durable_files import close
from .disk.loading import LoadFault
from .disk.saving_child import Children
from .disk.secret_file import IS_PLACEHOLDER, SECRETS, keep_secrets, option_with_placeholder, parse_secrets
from .process import clock, collation, process
from .process.logs import exit_process
from .process.shutdown import Shutdown

if TYPE_CHECKING:
    from shardkv.engine.engine import Engine

    from .clients.listeners import Listeners, UnixListener
    from .clients.reactor import Reactor
    from .cluster.cluster import ClusterNode
    from .cluster.migration.by_key import MigrateSender
    from .disk.aof import AppendOnly
    from .disk.config_file import ConfigFile
    from .disk.snapshots import Snapshots
    from .metrics.server import MetricsServer
    from .process.logs import Log
    from .replication.manager import ReplicationManager


#: How long INFO's process memory figures are cached.
MEMORY_CACHE_MS: Final = 100
#: The platform for INFO; Python is slow to determine it.
_OS: Final = f"{platform.system()} {platform.release()} {platform.machine()}"
_PYTHON, _COMPILER = platform.python_version(), platform.python_compiler()


class NodeWorld:
    """Implements ``shardkv.state.world.World``. Attributes that are only annotated are set during startup.

    The ``shutdown_hooks`` run in order at shutdown. One that raises OSError aborts the shutdown; with ``force`` it
    must not raise.
    """

    engine: Engine
    reactor: Reactor
    listeners: Listeners
    tls_listeners: Listeners
    metrics_listeners: Listeners
    endpoint_listeners: Listeners
    metrics: MetricsServer
    migrating: MigrateSender
    snapshots: Snapshots
    append_only: AppendOnly
    replication: ReplicationManager

    def __init__(self, config: Config, log: Log, config_file: ConfigFile | None, run_id: str) -> None:
        self.config = config
        self.derivation = Derivation(config, shutil.disk_usage(".").free)
        self.config_file = config_file
        self.run_id = run_id
        self.started = clock.unix_ms()
        self.cluster: ClusterNode | None = None
        self.unix_listener: UnixListener | None = None
        self.stopping = trio.Event()
        self.exit_inside_script: Callable[[], None] = exit_process
        self.shutdown_hooks: list[Callable[[Shutdown], None]] = []
        self._closed_ports: list[Listeners | UnixListener] = []  #: by a shutdown that may still fail
        self.supervised = "no"
        self.tls = Tls(config, log)
        self.on_options_changed: list[Callable[[frozenset[str]], None]] = []
        self._resident = self._measured_at = 0
        self.children = Children(log)
        self._log = log

    # ---- configuration

    def rewrite_config(self) -> None:
        """Write the options back to the file the node was started with. Raises ReplyError."""
        if self.config_file is None:
            raise ReplyError("ERR The server is running without a config file")
        try:
            self.config_file.rewrite(self.config, self.engine.clients.access)
        except OSError as error:
            self._log("warning", f"CONFIG REWRITE failed: {error.strerror}")
            raise ReplyError(f"ERR Rewriting config file: {error.strerror}") from error
        except ReplyError as error:
            self._log("warning", f"CONFIG REWRITE failed: {error.text.partition(': ')[2]}")
            raise
        self._log("notice", "CONFIG REWRITE executed with success.")

    def options_changed(self, names: Iterable[str]) -> None:
        """Apply changed options. If one fails, raises ReplyError and changes nothing."""
        changed = frozenset(names)
        changed |= self.derivation.update(changed)
        if "appendonly" in changed and (self.engine.readiness.loading or self.engine.readiness.loading_aside):
            raise Loading
        if (option := option_with_placeholder(self.config)) is not None:
            raise set_failed(option, IS_PLACEHOLDER)
        with ExitStack() as afterwards, ExitStack() as undo:
            self._apply(changed, undo, afterwards)
            undo.pop_all()
        self._log.level = self.config.loglevel
        self._log.format, self._log.stamp = self.config.log_format, self.config.log_timestamp_format
        self.log_idle_options(changed)

    def log_idle_options(self, names: Container[str]) -> None:
        """Log those of these options that are set but have no effect."""
        config = self.config
        for option in config.idle():
            if option.name in names:
                self.log("notice", f"{option.name} is {option.effect}")
        if "durability" in names and config.durability == "quorum" and not config.cluster_enabled:
            self.log("warning", "WARNING durability quorum has no effect without cluster-enabled yes")
        if "replica-priority" in names and config.cluster_enabled and config.replica_priority not in (0, 100):
            self.log("warning", "WARNING replica-priority has no effect in a cluster, unless it is 0")

    def _apply(self, changed: frozenset[str], undo: ExitStack, afterwards: ExitStack) -> None:
        """Apply each change and register its undo, in case a later one fails."""
        if "maxclients" in changed:
            self._allow_clients()
        if "dir" in changed:
            self._enter_folder(undo, afterwards)
        if "locale-collate" in changed:
            undo.callback(setattr, self.engine.keys, "collation", self.engine.keys.collation)
            self._collate()
        undo.callback(self.tls.restorer())
        self._renew_tls(changed)
        self._move_listeners(changed, undo)
        if self.config.cluster_auth_secret_file:
            self._keep_secrets(changed, undo)
        for apply in self.on_options_changed:
            apply(changed)

    def _keep_secrets(self, changed: frozenset[str], undo: ExitStack) -> None:
        """Write changed secrets to their file first, so that the node restarts with them."""
        names = [option.name for option in SECRETS if option.name in changed]
        if not names:
            return
        path = Path(self.config.cluster_auth_secret_file)
        try:
            with suppress(FileNotFoundError, ValueError):
                undo.callback(keep_secrets, path, parse_secrets(path.read_bytes()))
            keep_secrets(path, (self.config.cluster_auth_secret, self.config.cluster_auth_secret_accepted))
        except OSError as error:
            reason = f"{path} cannot be written ({error.strerror}): put the new secrets into it first"
            raise set_failed(names[0], reason) from error
        except ValueError as error:
            raise set_failed(names[0], f"{path} cannot hold this value: {error}") from error

    def _collate(self) -> None:
        try:
            self.collate()
        except ValueError as fault:
            raise set_failed("locale-collate", str(fault)) from fault

    def collate(self) -> None:
        """Compare strings by ``locale-collate``. Raises ValueError if the system lacks that locale."""
        self.engine.keys.collation = collation.use(self.config.locale_collate)

    def _allow_clients(self) -> None:
        allowed = process.raise_descriptor_limit(self.config.maxclients)
        if allowed < self.config.maxclients:
            raise set_failed(
                "maxclients",
                f"The operating system is not able to handle the specified number of clients, try with {allowed}",
            )

    def _enter_folder(self, undo: ExitStack, afterwards: ExitStack) -> None:
        """Change to ``dir`` and store its absolute path in the option."""
        try:
            came_from = os.open(".", os.O_RDONLY)  # the directory may have been deleted
            afterwards.callback(close, came_from)
            os.chdir(self.config.dir or ".")
            undo.callback(os.fchdir, came_from)
        except OSError as error:
            raise set_failed("dir", error.strerror or str(error)) from error
        self.config.assign(Config.dir, str(Path.cwd()))

    def _move_listeners(self, changed: frozenset[str], undo: ExitStack) -> None:
        """Rebind to the current ``bind`` addresses and ports."""
        if "bind" in changed:
            resolve.cache_clear()
        config = self.config
        for listeners, option, port in (
            (self.listeners, "port", config.port),
            (self.tls_listeners, "tls-port", config.tls_port),
            (self.metrics_listeners, "metrics-port", config.metrics_port),
            (self.endpoint_listeners, "endpoint-port", config.endpoint_port),
        ):
            if not changed & {option, "bind"}:
                continue
            try:
                listeners.open(config.bind, port)
            except ListenFault as fault:
                self._log("warning", f"Warning: {fault}")
                if option in changed:
                    raise set_failed(option, "Unable to listen on this port. Check server logs.") from fault
                raise set_failed("bind", "Failed to bind to specified addresses.") from fault
            undo.callback(listeners.go_back)

    def cluster_tls(self) -> Tls | None:
        """The TLS setup, if the cluster uses TLS between nodes."""
        return self.tls if self.config.tls_cluster else None

    def _renew_tls(self, changed: frozenset[str]) -> None:
        """Reload certificates, ciphers and protocol versions for new connections."""
        asked = sorted(name for name in changed if name.startswith("tls-"))
        if not asked:
            return
        try:
            self.tls.renew()
        except TlsFault as fault:
            self._log("warning", str(fault))
            reason = str(fault) if isinstance(fault, UnusableCertificate) else "Check server logs."
            raise set_failed(asked[0], f"Unable to update TLS configuration. {reason}") from fault

    # ---- users

    def secret(self, count: int) -> bytes:
        """Bytes from the system's own source of randomness."""
        return secrets.token_bytes(count)

    def read_users(self) -> str:
        """The text of the ACL file."""
        return acl_file.read_file(self.config.aclfile)

    def write_users(self, text: str) -> None:
        """Replace the ACL file atomically."""
        acl_file.write_file(self.config.aclfile, text)

    # ---- clients

    def purge_memory(self) -> None:
        """Release free memory to the operating system."""
        process.trim_heap()

    def close(self, session: Session) -> None:
        """Close a client's connection."""
        self.reactor.close(session)

    def wake(self, session: Session) -> None:
        """Serve a session again."""
        self.reactor.wake(session)

    def migrate(self, batch: MigrateBatch, done: Callable[[Outcome], None]) -> None:
        """MIGRATE."""
        self.migrating.migrate(batch, done)

    def migrate_now(self, batch: MigrateBatch) -> Outcome:
        """MIGRATE in a transaction or script."""
        return carry_now(batch, self.cluster_tls())

    # ---- the process

    def finish_clients(self, seconds: float, *, force: bool) -> bool:
        """See World. The ports close first, because a client with several addresses tries the next only when it is
        refused."""
        with self._reopening_on_error():
            self.append_only.refuse_shutdown(Shutdown(save=None, force=force))
        self._close_ports()
        sessions, cluster = self._clients_to_close(force=force), self.cluster
        if self.reactor.is_in_round and sessions:
            return False
        for session in sessions:
            self.reactor.finish(session)
        if cluster is None:
            return not self.reactor.is_finishing
        cluster.endpoint.close_relayed(seconds)
        cluster.send_published()
        is_publishing = cluster.bus.last_messages.are_on_their_way()
        return not (is_publishing or self.reactor.is_finishing or cluster.endpoint.is_finishing)

    def shutdown(self, *, save: bool | None, force: bool) -> None:
        """Close the client ports, run the ``shutdown_hooks`` and stop the node. If a hook fails, the ports open again
        and this raises OSError, unless ``force``."""
        order = Shutdown(save=save, force=force)
        with self._reopening_on_error():
            self.append_only.refuse_shutdown(order)
            self._close_ports()
            if self.cluster is not None:
                self.cluster.endpoint.close_relayed()
            for session in self._clients_to_close(force=force):
                self.reactor.close(session)
            for before_shutdown in self.shutdown_hooks:
                before_shutdown(order)
        # Clients are served until the tasks are cancelled, and their writes would be missing from the final snapshot.
        self.engine.readiness.pause(FOREVER, False, Reason.SHUTDOWN)
        self.stopping.set()

    @contextmanager
    def _reopening_on_error(self) -> Iterator[None]:
        try:
            yield
        except OSError:
            self.reopen_ports()
            self._log("warning", "Errors trying to shut down the server. Check the logs for more information.")
            raise

    def _close_ports(self) -> None:
        self._closed_ports = self._all_listeners()
        for listeners in self._closed_ports:
            listeners.suspend()
        if self.cluster is not None:
            self.cluster.endpoint.is_stopping = True

    def reopen_ports(self) -> None:
        """See World."""
        while self._closed_ports:
            try:
                self._closed_ports.pop().resume()
            except ListenFault as fault:
                self._log("warning", f"Warning: {fault}")
        if self.cluster is not None:
            self.cluster.endpoint.is_stopping = False

    def _all_listeners(self) -> list[Listeners | UnixListener]:
        replica_port = None if self.cluster is None else self.cluster.endpoint.listening.replica
        own = self.listeners, self.tls_listeners, self.unix_listener, self.metrics_listeners
        return [each for each in (*own, self.endpoint_listeners, replica_port) if each is not None]

    def _clients_to_close(self, *, force: bool) -> list[Session]:
        """The clients of a single server have nowhere else to go, so they stay in case the snapshot fails. A client
        that has sent SHUTDOWN stays too, because it takes the end of its connection for the end of the node."""
        if not (force or self.cluster is not None or self.engine.readiness.is_replica):
            return []
        sessions = self.engine.clients.sessions.values()
        return [each for each in sessions if each.kind in ("normal", "pubsub") and each.last_command != "shutdown"]

    # ---- snapshots

    @property
    def saving_child(self) -> str | None:
        """See World."""
        child = self.children.running
        return None if child is None else child.kind

    def save(self) -> None:
        """See World."""
        self.snapshots.save()

    def save_in_background(self) -> None:
        """See World."""
        self.snapshots.save_in_background()

    def cancel_saving(self) -> None:
        """See World."""
        self.children.end()

    def reload(self, *, flush: bool, merge: bool) -> None:
        """See World."""
        try:
            self.snapshots.reload(flush=flush, merge=merge)
        except LoadFault as fault:
            self._log("warning", str(fault))
            raise ReplyError("ERR Error trying to load the RDB dump, check server logs.") from None

    def rewrite_aof(self) -> None:
        """See World."""
        self.append_only.rewrite()

    def reload_aof(self) -> None:
        """See World."""
        try:
            self.append_only.reload()
        except LoadFault as fault:
            self._log("warning", str(fault))
            raise ReplyError("ERR Error trying to load the AOF files, check server logs.") from None

    def emptied(self) -> bool:
        """See World."""
        return self.snapshots.emptied()

    def serve_others(self) -> None:
        """Let the reactor process other clients' requests during a slow script."""
        self.reactor.serve_meanwhile()
        self.metrics.serve_meanwhile()
        if self.stopping.is_set():
            self.exit_inside_script()

    def debug_script(self, session: Session, work: Callable[[Conversation], bytes], *, forked: bool) -> bytes | None:
        """See World."""
        line = Line(self.reactor.connection_of(session))
        if not forked:
            return work(line)
        debug_in_a_fork(line, work, self._log)
        return None

    def sleep(self, seconds: float) -> None:
        """DEBUG SLEEP."""
        clock.sleep(seconds)

    def part_from(self, nodes: frozenset[str]) -> None:
        """See World."""
        if self.cluster is None:
            raise ReplyError("ERR This instance has cluster support disabled")
        self.replication.client.part_from(self.cluster.part_from(nodes))
        self.replication.client.resume_stream()

    def delay_clients(self, seconds: float) -> None:
        """See World."""
        self.reactor.delay = seconds
        self.reactor.yield_soon()  # end the current round

    def log(self, level: str, text: str) -> None:
        """A line for the log."""
        self._log(level, text)

    def panic(self, text: str) -> None:
        """End the process at once."""
        self._log("warning", text)
        exit_process()

    def microseconds(self) -> int:
        """Unix time in microseconds (TIME)."""
        return clock.unix_us()

    def _measure_memory(self) -> None:
        """Read the process's memory size, at most ten times a second."""
        now = clock.unix_ms()
        if 0 <= now - self._measured_at < MEMORY_CACHE_MS:
            return
        self._measured_at = now
        self._resident = platforms.resident_bytes()

    def facts(self) -> Facts:
        """The process's figures for INFO."""
        self._measure_memory()
        system, user, children_system, children_user = process.cpu_seconds()
        return {
            "pid": os.getpid(),
            "os": _OS,
            "python": _PYTHON,
            "compiler": _COMPILER,
            "executable": sys.executable,
            "config_file": str(self.config_file.path) if self.config_file else "",
            "supervised": self.supervised,
            "multiplexing": platforms.MULTIPLEXING,
            "io_threads_active": hasattr(self, "reactor") and self.reactor.threads_active,
            "certificates": self.tls.info_fields(),
            "tcp_port": self.config.port,
            "run_id": self.run_id,
            "started": self.started,
            "rss": self._resident,
            "memory_total": process.machine_bytes(),
            "cpu_user": user,
            "cpu_sys": system,
            "cpu_user_children": children_user,
            "cpu_sys_children": children_system,
            "cpu_user_main": user,
            "cpu_sys_main": system,
            "forks": self.children.forks,
            "fork_seconds": self.children.last_fork_seconds,
            "migrate_connections": self.migrating.kept,
            "child": self.children.facts(),
        }
