"""The pytest plugin: ``shardkv``, ``shardkv_server`` and ``shardkv_cluster``, with nothing to import.

Loaded in every run of pytest where shardkv is installed, so it imports nothing before a test asks for a fixture.
Each test gets a new engine and new nodes. The nodes take the ports of those that an earlier test had. Nodes to which a
client is still connected are emptied instead, unless the setting ``shardkv_connections`` is ``close``.

PYTEST_DONT_REWRITE
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from os import getpid  # by name: a test may patch os.getpid
from typing import TYPE_CHECKING, Any, Final, cast

import pytest

if TYPE_CHECKING:
    from .cluster import Cluster
    from .emptying import InitialState
    from .in_process import InProcess
    from .redis_clients import Redis
    from .server import Server, Started

#: Fixtures that start processes: the one that forks them gets ready while other tests run.
_WITH_PROCESSES: Final = frozenset({"shardkv_server", "shardkv_cluster", "shardkv_servers", "shardkv_clusters"})
#: How much of a log is shown when a test fails, in characters.
LOG_TAIL: Final = 4000
#: The key of the mark that is no option of a node, and its values.
_CONNECTIONS: Final = "connections"
_KEEP, _CLOSE = "keep", "close"
_POOL: Final = pytest.StashKey["Pool"]()
_ENGINES: Final = pytest.StashKey["Engines"]()
_PACKAGES: Final = frozenset({"shardkv", "shardkv_node", "shardkv_cli", "shardkv_testing"})


class _PlainImports:
    """Finds shardkv's modules before pytest's import hook does. That hook rewrites the assertions of every package
    that comes with a plugin, and would compile the whole engine again instead of using its bytecode."""

    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if name.partition(".")[0] in _PACKAGES else None
        return spec if spec is not None and isinstance(spec.loader, SourceFileLoader) else None


def pytest_addoption(parser: pytest.Parser) -> None:
    """The options of the command line and of the ini file."""
    group = parser.getgroup("shardkv", "Redis servers and clusters for tests")
    group.addoption(
        "--shardkv-option",
        metavar="NAME=VALUE",
        action="append",
        default=[],
        help="an option of every node; repeatable",
    )
    group.addoption("--shardkv-shards", type=int, metavar="N", help="primaries of shardkv_cluster (3)")
    group.addoption("--shardkv-replicas", type=int, metavar="N", help="replicas per primary (1)")
    redirect = "for the whole run, connect redis-py to an engine in this process: all, or HOST:PORT ..."
    listen = "for the whole run, serve that engine on this port of 127.0.0.1, for subprocesses"
    group.addoption("--shardkv-redirect", metavar="ADDRESSES", help=redirect)
    group.addoption("--shardkv-listen", metavar="PORT", help=listen)
    parser.addini("shardkv_redirect", redirect)
    parser.addini("shardkv_listen", listen)
    parser.addini("shardkv_options", "options of every node, one per line: maxmemory=10mb", type="linelist")
    parser.addini("shardkv_shards", "primaries of shardkv_cluster", default="3")
    parser.addini("shardkv_replicas", "replicas per primary", default="1")
    parser.addini("shardkv_scope", "fixture scope: function, class, module, package or session", default="function")
    parser.addini("shardkv_connections", "keep or close the connections that earlier tests have left", default=_KEEP)


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Get ready before a conftest.py or another plugin imports the code under test."""
    _begin_run(early_config, early_config.known_args_namespace)


def _begin_run(config: pytest.Config, flags: Any) -> None:
    cleanup = ExitStack()
    config.add_cleanup(cleanup.close)
    hooks: list[object] = [*sys.meta_path]
    if config.pluginmanager.rewrite_hook in hooks:
        sys.meta_path.insert(hooks.index(config.pluginmanager.rewrite_hook), _PlainImports)
        cleanup.callback(sys.meta_path.remove, _PlainImports)
    engines = config.stash[_ENGINES] = Engines()
    addresses = (flags.shardkv_redirect or config.getini("shardkv_redirect")).split()
    port = flags.shardkv_listen or config.getini("shardkv_listen")
    if not (addresses or port):
        return
    from shardkv.config import ConfigFault

    try:
        server = cleanup.enter_context(engines.hold(_run_options(config, flags)))
        if addresses:
            cleanup.enter_context(server.redirect(*(() if addresses == ["all"] else addresses)))
        if port:
            if not (port.isdecimal() and 0 < int(port) < 1 << 16):
                raise ValueError(f"shardkv_listen takes a port from 1 to 65535, not {port!r}")
            cleanup.enter_context(server.listen(int(port)))
    except (ConfigFault, ModuleNotFoundError, OSError, ValueError) as fault:
        raise pytest.UsageError(f"shardkv: {fault}") from None


def pytest_configure(config: pytest.Config) -> None:
    """Declare the marker."""
    mark = "shardkv(shards=3, replicas=1, connections='keep', **options): settings for the nodes of this test"
    config.addinivalue_line("markers", mark)
    _keeps(config.getini("shardkv_connections"), "shardkv_connections")
    config.stash[_POOL] = Pool()
    if _ENGINES not in config.stash:  # loaded late, by pytest_plugins of a conftest.py
        _begin_run(config, config.option)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Begin a redirect that outlasts a test before other fixtures of its scope, such as ``setUpClass``."""
    if config.getini("shardkv_scope") != "function":
        for item in items:
            getattr(item, "fixturenames", []).sort(key=lambda name: name != "shardkv_redirect")


def pytest_collection_finish(session: pytest.Session) -> None:
    """Start the spawner early, so that nodes start quickly."""
    if not session.config.option.collectonly and any(
        not _WITH_PROCESSES.isdisjoint(getattr(item, "fixturenames", ())) for item in session.items
    ):
        from .server import ServerFault, spawner

        with suppress(ServerFault):  # each test that needs a node reports it
            spawner()


def pytest_unconfigure(config: pytest.Config) -> None:
    """Stop everything that is still running."""
    if _POOL in config.stash:
        config.stash[_POOL].close()


@pytest.hookimpl(hookwrapper=True)  # wrapper=True needs pluggy 1.2
def pytest_runtest_makereport(item: pytest.Item) -> Any:
    """Show the logs of a failed test's nodes, and whether they had connections from an earlier test."""
    report = (yield).get_result()
    if report.failed and report.when != "teardown":
        pool = item.config.stash[_POOL]
        if count := sum(map(pool.kept_connections, pool.lent)):
            advice = (
                f"The nodes of this test had {count} open connection{'s' * (count > 1)} from an earlier test. To close "
                "such connections, set shardkv_connections = close in the ini file, or mark the test with "
                '@pytest.mark.shardkv(connections="close").'
            )
            report.sections.append(("connections from an earlier test", advice))
        for started in pool.lent:
            for node in _nodes(started):
                report.sections.append((f"log of the node on port {node.port}", node.log[-LOG_TAIL:]))


class Pool:
    """The servers of one pytest run, by their options. One that a test has given back runs until another test needs
    the same options, because the suite may have kept its address."""

    def __init__(self) -> None:
        self._process = getpid()
        self._idle: dict[tuple[object, ...], list[Started]] = {}
        self._used: list[tuple[Any, Callable[..., Any], dict[str, Any]]] = []  #: idle, and as a test has left them
        self._initial: dict[Started, InitialState] = {}
        self.lent: list[Started] = []

    @contextmanager
    def lend[Kept: (Server, Cluster)](
        self, kind: Callable[..., Kept], options: dict[str, Any], *, keep: bool = True
    ) -> Iterator[Kept]:
        """An empty server, at the address of an idle one if there is any. ``keep``: its connections stay open."""
        key = (kind, *sorted((name, str(value)) for name, value in options.items()))
        idle, process = self._idle.setdefault(key, []), getpid()
        earlier = cast("Kept", idle.pop()) if idle else None  # the key names its kind
        if process == self._process:
            self._renew_used(earlier)
        started = self._renewed(kind, options, earlier, keep=keep)
        self.lent.append(started)
        try:
            yield started
        finally:
            self.lent.remove(started)
            if process == self._process:
                idle.append(started)
                self._used.append((started, kind, options))
            elif process == getpid():  # A forked test has started it, and no later test runs in that process.
                started.stop()

    def kept_connections(self, started: Started) -> int:
        """How many connections of earlier tests a server had when it was lent."""
        return self._initial[started].kept_connections if getpid() == self._process else 0

    def _renew_used(self, taken: Started | None) -> None:
        """An idle server may be the replica of another one, and would connect to the node that gets that address."""
        from . import Server

        while self._used:
            used, kind, options = self._used.pop()
            if used is not taken and isinstance(used, Server):
                self._renewed(kind, options, used, keep=True)

    def _renewed[Kept: (Server, Cluster)](
        self, kind: Callable[..., Kept], options: dict[str, Any], earlier: Kept | None, *, keep: bool
    ) -> Kept:
        """The ``earlier`` server, emptied, if it has connections to ``keep``. Otherwise a new one."""
        from .fake_files import real_files

        with real_files():
            from .emptying import InitialState

        if getpid() != self._process:  # a forked test needs nodes of its own
            return _started(kind, options, earlier)
        if keep and earlier is not None and self._initial[earlier].restore():
            return earlier
        started = _started(kind, options, earlier)
        self._initial[started] = InitialState(_nodes(started))
        return started

    def close(self) -> None:
        """Stop them all."""
        with ExitStack() as stops:
            for started in [*self.lent, *(one for idle in self._idle.values() for one in idle)]:
                stops.callback(started.stop)
            self._idle.clear()


def _nodes(started: Started) -> list[Server]:
    return cast("list[Server]", getattr(started, "nodes", [started]))


def _started[Kept: ("Server", "Cluster")](
    kind: Callable[..., Kept], options: dict[str, Any], earlier: Kept | None
) -> Kept:
    """Start a new server or cluster. The ``earlier`` object then stands for it, in case the suite has kept it."""
    started = kind(**options)
    try:
        if earlier is not None:
            started.take_over(earlier)
            earlier.__dict__, started = vars(started), earlier
        return started.start()
    except BaseException:
        started.stop()
        raise


class Engines:
    """The engines in this process, by their options. Tests use them one after the other."""

    def __init__(self) -> None:
        self._engines: dict[str, InProcess] = {}
        self._holders: Counter[str] = Counter()

    @contextmanager
    def hold(self, options: dict[str, Any], *, isolated: bool = False) -> Iterator[InProcess]:
        """An engine, which is reset before its first holder and after its last. ``isolated``: it is reset before and
        after this use even if there are other holders."""
        from . import InProcess

        key, process = repr(sorted(options.items())), getpid()
        if key not in self._engines:
            self._engines[key] = InProcess(**options)
        server = self._engines[key]
        if not self._holders[key]:
            server._stop_sharing()  # a forked test needs its parent's engine only if something else holds it
        if isolated or not self._holders[key]:
            server.reset()
        self._holders[key] += 1
        try:
            yield server
        finally:
            self._holders[key] -= 1
            # A forked test also tears down the fixtures that its parent has set up and still needs.
            if process == getpid() and (isolated or not self._holders[key]):
                server.reset()


def _scope(fixture_name: str, config: pytest.Config) -> Any:
    return str(config.getini("shardkv_scope"))


def _run_options(config: pytest.Config, flags: Any) -> dict[str, Any]:
    """The options of the ini file and the command line."""
    options: dict[str, Any] = {}
    for line in [*config.getini("shardkv_options"), *flags.shardkv_option]:
        name, equals, value = line.partition("=")
        if not equals:
            raise pytest.UsageError(f"an option of shardkv has the form NAME=VALUE, not {line!r}")
        options = _merged(options, {name.strip(): value.strip()})
    return options


def _options(request: pytest.FixtureRequest, given: dict[str, Any]) -> dict[str, Any]:
    """The options of the run, the test's marks and the call."""
    options = _run_options(request.config, request.config.option)
    for mark in reversed(list(request.node.iter_markers("shardkv"))):
        options = _merged(options, {name: value for name, value in mark.kwargs.items() if name != _CONNECTIONS})
    return _merged(options, given)


def _keeps(value: object, setting: str) -> bool:
    if str(value).lower() not in (_KEEP, _CLOSE):
        raise pytest.UsageError(f"{setting} takes {_KEEP} or {_CLOSE}, not {value!r}")
    return str(value).lower() == _KEEP


def _lend[Kept: ("Server", "Cluster")](
    request: pytest.FixtureRequest, kind: Callable[..., Kept], options: dict[str, Any]
) -> AbstractContextManager[Kept]:
    """Nodes from the pool. The closest mark decides whether their connections are kept, or else the ini file."""
    marked = (mark.kwargs[_CONNECTIONS] for mark in request.node.iter_markers("shardkv") if _CONNECTIONS in mark.kwargs)
    keep = _keeps(next(marked, request.config.getini("shardkv_connections")), f"{_CONNECTIONS} in the mark shardkv")
    return request.config.stash[_POOL].lend(kind, options, keep=keep)


def _merged(earlier: dict[str, Any], later: dict[str, Any]) -> dict[str, Any]:
    """The later value of an option wins, but modules add up."""
    from .fake_files import real_files

    with real_files():
        from .options import node_options

        later = node_options(later)
        modules = later.pop("loadmodule", ())
        return node_options({**earlier, **later, "modules": modules})


def _sizes(request: pytest.FixtureRequest) -> dict[str, int]:
    config = request.config
    flags = {name: config.getoption(f"--shardkv-{name}") for name in ("shards", "replicas")}
    return {name: int(config.getini(f"shardkv_{name}") if flag is None else flag) for name, flag in flags.items()}


def _client(server: InProcess) -> Any:
    """A client of redis-py, or of valkey-py if only that is installed."""
    from importlib.util import find_spec

    return server.valkey_client() if not find_spec("redis") and find_spec("valkey") else server.client()


@pytest.fixture
def shardkv(request: pytest.FixtureRequest) -> Iterator[Redis]:
    """A redis-py client on an empty engine in this process: no socket, no server. ``shardkv.clock.advance(minutes=2)``
    moves its time, ``shardkv.server.client()`` makes another client."""
    with request.config.stash[_ENGINES].hold(_options(request, {}), isolated=True) as server, _client(server) as client:
        yield client


@pytest.fixture(scope=_scope)
def shardkv_redirect(request: pytest.FixtureRequest) -> Iterator[Redis]:
    """The same, and every connection that redis-py or valkey-py makes meanwhile reaches that engine, whatever its
    address: the code under test needs no change. The redirect and the data last for ``shardkv_scope``."""
    with ExitStack() as cleanup:
        if request.scope == "function":
            client = request.getfixturevalue("shardkv")
        else:
            server = cleanup.enter_context(request.config.stash[_ENGINES].hold(_options(request, {})))
            client = cleanup.enter_context(_client(server))
        with client.server.redirect():
            yield client


@pytest.fixture
def shardkv_servers(request: pytest.FixtureRequest) -> Iterator[Callable[..., Server]]:
    """Makes servers with options of their own: ``shardkv_servers(appendonly=True)``."""
    from . import Server

    with ExitStack() as returns:

        def make(**given: Any) -> Server:
            return returns.enter_context(_lend(request, Server, _options(request, given)))

        yield make


@pytest.fixture
def shardkv_clusters(request: pytest.FixtureRequest) -> Iterator[Callable[..., Cluster]]:
    """Makes clusters of other sizes: ``shardkv_clusters(shards=5, replicas=0)``."""
    from . import Cluster

    with ExitStack() as returns:

        def make(**given: Any) -> Cluster:
            options = _sizes(request) | _options(request, given)
            return returns.enter_context(_lend(request, Cluster, options))

        yield make


@pytest.fixture(scope=_scope)
def shardkv_server(request: pytest.FixtureRequest) -> Iterator[Server]:
    """One real node: ``url``, ``client()``, ``config``, ``log``, and the faults ``kill``, ``restart``, ``pause``,
    ``slow``."""
    from . import Server

    with _lend(request, Server, _options(request, {})) as server:
        yield server


@pytest.fixture(scope=_scope)
def shardkv_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Three primaries and three replicas: ``client()``, and fault injection: ``kill_primary_of``, ``partition``,
    ``heal``."""
    from . import Cluster

    with _lend(request, Cluster, _sizes(request) | _options(request, {})) as cluster:
        yield cluster
