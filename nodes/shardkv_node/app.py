"""Assembles a node: configuration, engine, client sockets, cluster bus, timers and signals. ``Node.serve`` starts all
of its tasks."""

import os
import secrets
import signal
import sys
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from random import Random
from textwrap import indent
from typing import TYPE_CHECKING

import trio

from shardkv.cluster.shared.shared_config import Entries
from shardkv.config import Config, ConfigFault, Line, cmdline, conffile
from shardkv.config.texts import encoding_warning
from shardkv.engine.cluster.adopting import start_with_options, start_with_users
from shardkv.engine.engine import Engine
from shardkv.engine.modules import redis_libraries
from shardkv.engine.modules.tables import load_config, tables_of
from shardkv.extensions import PURE
from shardkv.keyspace.table import seed_hash
from shardkv.persist.loading import LoadProgress
from shardkv.state.versions import REDIS_VERSION, SHARDKV_VERSION

from .clients.listeners import Listeners, ListenFault, UnixListener
from .clients.reactor import Reactor
from .clients.script_debugging import end_debuggers
from .clients.tls import TlsFault
from .cluster.migration.by_key import MigrateSender
from .cluster.nodes_file import NodesFileFault
from .disk.acl_file import UsersFault, declared_users, load_users
from .disk.aof import AppendOnly
from .disk.config_file import ConfigFile
from .disk.first_load import FirstLoad
from .disk.loading import LoadFault
from .disk.own_files import OwnFiles
from .disk.secret_file import IS_PLACEHOLDER, option_with_placeholder, take_secrets, warn_of_readable_secrets
from .disk.shared_config_file import SharedConfigFault, read_shared
from .disk.snapshots import Snapshots
from .losses import what_can_be_lost
from .metrics.server import MetricsServer
from .process import clock, process, sigterm
from .process.crashes import Crashes
from .process.faults import Faults
from .process.kernel_settings import KernelSettings
from .process.logs import Log, exit_process, flush_log
from .process.out_of_memory import OutOfMemoryExit
from .process.periodic import pass_slowly
from .process.pinned_files import pin_installation
from .process.process_title import ProcessTitle
from .process.service_jobs import ServiceJobs
from .process.supervision import Supervisor
from .process.tasks import report_to, start_task
from .process.timers import (
    adapt_databases,
    compact_memory,
    count_key_sizes,
    expire_keys,
    free_values,
    pack_values,
    sample,
    sweep_clients,
    trim_memory,
    watch_memory,
)
from .process.watchdog import Watchdog
from .replication.manager import ReplicationManager
from .world import NodeWorld

if TYPE_CHECKING:
    from .cluster.cluster import ClusterNode

ReadFiles = Callable[[str], "list[tuple[str, str]]"]


class StartFault(Exception):
    """The node cannot start; ``str()`` is one line for the user."""


def run(line: cmdline.CommandLine, *, read_file: ReadFiles, read_stdin: Callable[[], str]) -> int:
    """Run a node with this command line until shutdown and return the exit code. Raises ConfigFault and StartFault."""
    config, path, lines = configure(line, read_file=read_file, read_stdin=read_stdin)
    config_file = None if path is None else ConfigFile(path, read_file)
    log = prepare(config, lines)
    shared = take_shared_options(config, log)
    pin_installation()
    supervisor = Supervisor(config.supervised, os.environ, log)
    if config.daemonize and not supervisor:
        process.go_to_background()
    node = Node(config, config_file, log, supervisor, shared)
    supervisor.starting()
    try:
        node.open()
    except ListenFault as fault:
        log("warning", f"Warning: {fault}")
        log("warning", f"Failed listening on port {fault.port} (tcp), aborting." if fault.port else "Aborting.")
        if log.path:
            raise StartFault(f"failed listening on port {fault.port}: {fault}" if fault.port else str(fault)) from fault
        return 1
    except (NodesFileFault, StartFault, LoadFault, UsersFault) as fault:
        log("warning", str(fault))
        if log.path:
            raise StartFault(str(fault)) from fault
        return 1
    except OSError as error:  # any system error without a more specific message
        where = f" ({error.filename})" if error.filename else ""
        message = f"the node cannot start: {error.strerror or error}{where}"
        log("warning", message)
        if log.path:
            raise StartFault(message) from error
        return 1
    sigterm.exit_while_starting()  # a forked node has not been through the program's ``main``
    log.write_in_background()
    try:
        code = trio.run(node.serve)
    finally:
        flush_log()
    if node.fault is not None and log.path:
        raise StartFault(str(node.fault)) from node.fault
    return code


def prepare(config: Config, lines: Sequence[Line]) -> Log:
    """Change to ``dir``, open the log and read the secrets. Raises ConfigFault with the offending line."""
    refuse_renames(config, lines)
    declared_users(config, lines)
    try:
        os.chdir(config.dir or ".")
    except OSError as error:
        raise fault_of("dir", lines, error) from error
    config.assign(Config.dir, str(Path.cwd()))
    log = Log(
        str(Path(config.logfile).absolute()) if config.logfile else "",
        config.loglevel,
        config.log_format,
        config.log_timestamp_format,
    )
    if config.syslog_enabled:
        log.also_to_syslog(config.syslog_ident, config.syslog_facility)
    try:
        log.probe()
    except OSError as error:
        raise fault_of("logfile", lines, error) from error
    try:
        take_secrets(config, log)
    except (OSError, ValueError) as error:
        raise fault_of("cluster-auth-secret-file", lines, error) from error
    if (option := option_with_placeholder(config)) is not None:
        raise fault_of(option, lines, ValueError(IS_PLACEHOLDER))
    warn_of_readable_secrets(config, lines, log)
    for line in lines:
        if remark := encoding_warning(line.source, line.number, line.text):
            log("warning", remark)
        for remark in redis_libraries.remarks(line.words):
            log("notice", remark)
    return log


def take_shared_options(config: Config, log: Log) -> Entries:
    """Let the cluster's options override the node's own. Returns them with its users. Raises StartFault."""
    try:
        entries = read_shared(Path(config.cluster_config_file).absolute(), log) if config.cluster_enabled else {}
    except SharedConfigFault as fault:
        raise StartFault(str(fault)) from fault
    start_with_options(config, entries, log)
    log.level, log.format, log.stamp = config.loglevel, config.log_format, config.log_timestamp_format
    return entries


def fault_of(option: str, lines: Sequence[Line], error: OSError | ValueError) -> ConfigFault | StartFault:
    """A ConfigFault for the line that set ``option``."""
    reason = getattr(error, "strerror", None) or str(error)
    for line in reversed(lines):
        if line.words[0].lower() == option:
            return ConfigFault(line.source, line.number, line.text, reason)
    return StartFault(f"{option}: {reason}")


def refuse_renames(config: Config, lines: Sequence[Line]) -> None:
    """Raise ConfigFault for a ``rename-command`` of an unknown command, or to a name that is taken."""
    names = {name for name, command in tables_of(config).commands.items() if command.parent is None}
    for line in lines:
        if line.words[0].lower() != "rename-command":
            continue
        old, new = (word.lower() for word in line.words[1:])
        if old not in names:
            raise ConfigFault(line.source, line.number, line.text, "No such command in rename-command")
        names.remove(old)
        if new and new in names:
            raise ConfigFault(line.source, line.number, line.text, "Target command name already exists")
        names.add(new)


def configure(
    line: cmdline.CommandLine, *, read_file: ReadFiles, read_stdin: Callable[[], str]
) -> tuple[Config, Path | None, list[Line]]:
    """The options from file, standard input and command line, in that order, and their lines. Raises ConfigFault and
    StartFault."""
    lines: list[Line] = []
    config_file = None
    if line.file is not None:
        config_file = Path(line.file).absolute()
        try:
            text = read_file(str(config_file))[0][1]
        except OSError as error:
            raise StartFault(f"can't open config file '{line.file}': {error.strerror or error}") from error
        lines += conffile.read(text, str(config_file), read_file)
    if line.from_stdin:
        lines += conffile.read(read_stdin(), "standard input", read_file)
    lines += conffile.with_includes(line.lines, read_file)
    if any(line.words[0].lower() in ("loadmodule", "enable-module-command") for line in lines):
        sys.path.append(str(Path.cwd()))  # last, so that it cannot shadow an installed package
    return load_config(lines), config_file, lines


class Node:
    """The components of one node, wired together."""

    def __init__(
        self,
        config: Config,
        config_file: ConfigFile | None,
        log: Log,
        supervisor: Supervisor,
        shared: Entries | None = None,
    ) -> None:
        self.config = config
        self._shared = shared or {}
        self.log = log
        self._faults = Faults(log)
        self.random = Random(secrets.randbits(128))
        seed_hash(secrets.randbits(64))
        self.world = NodeWorld(config, log, config_file, secrets.token_hex(20))
        self.engine = self.world.engine = Engine(config, self.world, self.random, clock.stopwatch)
        self.world.children.forked = partial(self.engine.statistics.instruments.record_latency, "fork")
        files = OwnFiles(self.engine, log)
        self.snapshots = self.world.snapshots = Snapshots(self.engine, files, self.world.children, log)
        self.append_only = self.world.append_only = AppendOnly(self.engine, self.snapshots, self.world.children, log)
        self._first_load = FirstLoad(self.engine, files, self.snapshots, self.append_only, log)
        self.world.supervised = supervisor.kind
        self.supervisor = supervisor
        self._title = ProcessTitle(config, config_file.path if config_file else None)
        self._kernel_settings = KernelSettings(config, self._is_replica, log)
        self.world.children.born += [self._title.show_child, self._kernel_settings.born]
        self._service_jobs = ServiceJobs(self.engine)
        self.watchdog = Watchdog(config, log)
        self._crashes = Crashes(config, log)
        self.cluster: ClusterNode | None = None
        self.reactor: Reactor
        self.replication: ReplicationManager
        self.metrics: MetricsServer
        self.listeners: Listeners
        self.fault: LoadFault | None = None  #: the data on disk cannot be loaded
        self._pid_file: Path | None = None

    def _is_replica(self) -> bool:
        return self.engine.replication.address is not None

    def open(self) -> None:
        """Bind all sockets and read nodes.conf, so that these fail before the node reports ready."""
        config = self.config
        log = self.log
        log("notice", "oO0OoO0OoO0Oo Redis is starting oO0OoO0OoO0Oo")
        log(
            "notice",
            f"Redis version={REDIS_VERSION}, bits=64, commit=00000000, modified=0, pid={os.getpid()}, just started",
        )
        log("notice", "Configuration loaded")
        self.world.log_idle_options(config.options)
        self.snapshots.check_folder()
        log.node_is_here(self._is_replica)
        allowed = process.raise_descriptor_limit(config.maxclients)
        if allowed < config.maxclients:
            log(
                "warning",
                f"The open files limit allows {allowed} clients only; maxclients has been reduced accordingly.",
            )
            config.set([(b"maxclients", b"%d" % allowed)])
        try:
            self.world.collate()
        except ValueError as fault:
            raise StartFault(f"locale-collate: {fault}") from fault
        load_users(self.engine.clients.access, config, log)
        start_with_users(self.engine.clients.access, config, self._shared, log)
        self.reactor = Reactor(self.engine, log)
        self.world.reactor = self.reactor
        self.world.migrating = MigrateSender(self.reactor, self.world.cluster_tls)
        self.append_only.serve_with(self.reactor)
        self.world.exit_inside_script = self._exit_inside_script
        self.world.shutdown_hooks += [self.append_only.before_shutdown, self.snapshots.before_shutdown]
        self.world.on_options_changed += [
            self._kernel_settings.options_changed,  # first, because this step and the next can fail
            self.append_only.options_changed,
            self.snapshots.options_changed,
            self.engine.replication.options_changed,
            self._title.options_changed,
            self.watchdog.options_changed,
            self._crashes.options_changed,
        ]
        self.replication = self.world.replication = ReplicationManager(
            self.engine, self.reactor, self.snapshots, self.append_only, self.world.children, log, self.world.tls
        )
        self.listeners = Listeners(
            self.reactor.reception.listen, self.reactor.reception.stop_listening, config.tcp_backlog
        )
        self.world.listeners = self.listeners
        self.listeners.open(config.bind, config.port)
        self._open_tls()
        self.metrics = self.world.metrics = MetricsServer(
            self.engine, self.reactor.reception.denies, self.world.tls.server_context
        )
        self.world.metrics_listeners = Listeners(self.metrics.listen, self.metrics.stop_listening, config.tcp_backlog)
        self.world.metrics_listeners.open(config.bind, config.metrics_port)
        if config.unixsocket:
            reception = self.reactor.reception
            self.world.unix_listener = UnixListener(reception.listen, reception.stop_listening, config)
        elif not self.listeners and not self.world.tls_listeners:
            raise StartFault("Configured to not listen anywhere, exiting.")
        if config.cluster_enabled:
            from .cluster.cluster import ClusterNode  # a standalone node starts sooner without it
            from .cluster.reset import NodeReset

            nodes_conf, derivation = Path(config.cluster_config_file), self.world.derivation
            self.cluster = self.world.cluster = ClusterNode(
                self.engine, self.reactor, derivation, log, nodes_conf, self.world.tls, self._shared
            )
            self.cluster.open()
            shared, retention = self.cluster.shared, self.replication.retention
            self.cluster.reset = NodeReset(self.engine, shared, self.snapshots, self.append_only, retention)
            self.replication.client.may_dial = self.cluster.may_sync
            self.cluster.redial = self.replication.client.redial
        self._open_endpoint()
        self.engine.time.begin(clock.unix_ms())
        self.engine.readiness.snapshots.last_save = self.world.started // 1000
        self._show_banner()
        self._first_load.open()
        self._derive_for_role()
        self._title.show()
        self._kernel_settings.take()
        self._crashes.watch()
        self.replication.role_changed = self._role_changed

    def _role_changed(self) -> None:
        self._kernel_settings.role_changed()
        self._derive_for_role()

    def _derive_for_role(self) -> None:
        self.world.derivation.is_replica = self._is_replica()
        if self.world.derivation.update():
            self.append_only.role_changed()

    def _write_pid_file(self) -> None:
        if self.config.pidfile or self.config.daemonize:
            self._pid_file = Path(self.config.pidfile or "/var/run/redis.pid").absolute()
            if not process.write_pid_file(self._pid_file):
                self.log("warning", f"Failed to write PID file: {self._pid_file}")

    def _open_tls(self) -> None:
        """Listen on the TLS port, if one is configured."""
        tls, config = self.world.tls, self.config
        try:
            tls.renew()
        except TlsFault as fault:
            self.log("warning", str(fault))
            raise StartFault("Failed to configure TLS. Check logs for more info.") from fault
        welcome = partial(self.reactor.reception.listen, secure=tls.welcome)
        self.world.tls_listeners = Listeners(welcome, self.reactor.reception.stop_listening, config.tcp_backlog)
        self.world.tls_listeners.open(config.bind, config.tls_port)

    def _open_endpoint(self) -> None:
        """Listen on the endpoint port. On a standalone node it is just another port."""
        reception, config = self.reactor.reception, self.config
        if self.cluster is None:
            welcome = partial(reception.listen, secure=None if config.port else self.world.tls.welcome)
            self.world.endpoint_listeners = Listeners(welcome, reception.stop_listening, config.tcp_backlog)
        else:
            self.world.endpoint_listeners = self.cluster.endpoint.listening.endpoint
        self.world.endpoint_listeners.open(config.bind, config.endpoint_port)

    def _show_banner(self) -> None:
        """Print the banner. A log file gets one line instead, unless ``always-show-logo`` is set."""
        config = self.config
        self.log("notice", f"Data plane: {'pure Python' if self.engine.fast_path is None else 'compiled'}")
        if self.engine.fast_path is None and not PURE:
            self.log(
                "warning",
                "WARNING The data plane is not compiled, so this node is slower. Install a C compiler "
                "and Python's headers, then install shardkv again; with SHARDKV_COMPILED=1 pip reports what fails.",
            )
        mode = "cluster" if config.cluster_enabled else "standalone"
        in_short = f"Running mode={mode}, port={config.port}."
        if self.log.path and not config.always_show_logo:
            self.log("notice", in_short)
            return
        banner = (
            f"shardkv {SHARDKV_VERSION} (Redis {REDIS_VERSION}), {mode} mode\nPort: {config.port}\nPID: {os.getpid()}\n"
        )
        self.log.banner(f"{indent(banner, ' ' * 16)}\n", in_short)

    async def serve(self) -> int:
        """Serve until a signal or SHUTDOWN; the exit code."""
        process.tune_collector()
        with ExitStack() as stack:
            stack.callback(sigterm.ignore)
            signals = stack.enter_context(
                trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGURG)
            )
            sigterm.note_serving()
            self._write_pid_file()  # not sooner, because only a node that serves removes it again
            self.log("notice", "Server initialized")
            try:
                await self._run_tasks(signals)
            except ExceptionGroup as error:
                self._faults.report_fatal(error)
                return 1
        self._clean_up()
        return 0 if self.fault is None else 1

    async def _run_tasks(self, signals: AsyncIterator[int]) -> None:
        report_to(self._faults)
        async with trio.open_nursery() as nursery:
            side_task = partial(start_task, nursery)
            self.replication.sender.nursery = nursery  # a replica may ask as soon as clients are served
            if self.cluster is not None:
                self.cluster.start(nursery)
            start_task(nursery, "Serving clients", self.reactor.run, vital=True)
            self.metrics.start(nursery)
            self.world.migrating.start(nursery)
            start_task(nursery, "Watching children", self.world.children.run, vital=True)
            side_task("Preparing for a lack of memory", OutOfMemoryExit(self.log).run)
            side_task("The watchdog", self.watchdog.run)
            side_task("Reloading certificates", self.world.tls.watch_files)
            side_task("Checking clients", sweep_clients, self.reactor)
            side_task("Measuring memory", watch_memory, self.engine, self.reactor)
            start_task(nursery, "Waking all jobs", pass_slowly, vital=True)
            side_task("Sampling rates", sample, self.engine)
            side_task("Handling a signal", self._handle_signals, signals)
            start_task(nursery, "Loading", self._load_and_start, nursery, vital=True)
            await self.world.stopping.wait()
            if self.cluster is not None:
                self.cluster.send_published()
                self.cluster.endpoint.close_relayed()
            nursery.cancel_scope.cancel()

    async def _load_and_start(self, nursery: trio.Nursery) -> None:
        """Load the data from disk while clients get LOADING, then start the tasks that work on keys."""
        try:
            await self._first_load.load()
            if self.cluster is not None:
                self.cluster.claim_loaded()
        except LoadFault as fault:
            self.engine.begin_loading(LoadProgress(clock.unix_ms() // 1000, 0))  # Clients are served until the exit.
            self.fault = fault  # reported last
            self.world.stopping.set()
            return
        self.replication.restore()
        if self.cluster is not None:
            self.cluster.claim_free_slots()
        start_task(nursery, "Replication", self.replication.run, vital=True)
        start_task(nursery, "The AOF", self.append_only.run, vital=True)
        side_task = partial(start_task, nursery)
        side_task("Expiring keys", expire_keys, self.engine, self.reactor)
        side_task("Freeing values", free_values, self.engine)
        side_task("Packing values", pack_values, self.engine)
        side_task("Compacting memory", compact_memory, self.engine, self.world.children)
        side_task("Trimming memory", trim_memory, self.engine)
        side_task("Adapting databases", adapt_databases, self.engine)
        side_task("Counting key sizes", count_key_sizes, self.engine)
        side_task("Running services", self._service_jobs.run, self.reactor)
        side_task("Starting a snapshot", self.snapshots.run)
        self.log("notice", what_can_be_lost(self.engine))
        if self.listeners:
            self.log("notice", "Ready to accept connections tcp")
        if self.world.tls_listeners:
            self.log("notice", "Ready to accept connections tls")
        if self.config.unixsocket:
            self.log("notice", "Ready to accept connections unix")
        self.supervisor.ready()

    async def _handle_signals(self, signals: AsyncIterator[int]) -> None:
        async for number in signals:
            if number == signal.SIGHUP:
                continue  # keep running when the terminal closes
            stopping = self.engine.replication.stopping
            if number == signal.SIGURG or stopping.waiting:
                stopping.hurry()
            if number == signal.SIGURG:
                continue  # It precedes a SIGTERM. Two of those could arrive as one, and a starting node ignores this.
            is_certain = self.world.stopping.is_set()
            if number == signal.SIGINT and (is_certain or (stopping.waiting and stopping.by_signal)):
                self.log("warning", "You insist... exiting now.")
                exit_process()
            if is_certain:
                continue  # supervisors may send SIGTERM twice
            self.log("warning", f"Received {signal.Signals(number).name} scheduling shutdown...")
            words = self.config.shutdown_on_sigint if number == signal.SIGINT else self.config.shutdown_on_sigterm
            save = True if "save" in words else False if "nosave" in words else None
            stopping.by_signal = True
            self.engine.time.begin(clock.unix_ms())
            try:
                stopping.begin(save=save, now="now" in words, force="force" in words, failover="failover" in words)
            except OSError:
                stopping.by_signal = False  # the log has the reason, and the node goes on, as Redis does
            self.reactor.flush_woken()

    def _exit_inside_script(self) -> None:
        """Finish a shutdown without returning to the running script. If the script ended, even with an error, the AOF
        and the replicas would get the writes that it has made so far."""
        with self._faults.contained("Ending the tasks"):
            end_debuggers()
            if self.cluster is not None:
                self.cluster.send_published()
        with self._faults.contained("Shutting down"):
            self._clean_up()
        exit_process(0)

    def _clean_up(self) -> None:
        self.supervisor.stopping()
        self.metrics.close()
        self.engine.replication.flush()
        self.reactor.close_all()
        self.append_only.close()
        if self.cluster is not None:
            self.cluster.close()
        if self.config.unixsocket:
            self.log("notice", "Removing the unix socket file.")
            self._remove(Path(self.config.unixsocket))
        if self._pid_file is not None:
            self.log("notice", "Removing the pid file.")
            self._remove(self._pid_file)
        if self.fault is None:
            self.log("warning", "Redis is now ready to exit, bye bye...")
        else:
            self.log("warning", f"{self.fault}. The file is left as it is. Exiting.")

    def _remove(self, path: Path) -> None:
        try:
            path.unlink(missing_ok=True)
        except OSError as error:
            self.log("warning", f"Could not remove {path}: {error.strerror}")


__all__ = ["ConfigFault", "StartFault", "run"]
