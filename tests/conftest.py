"""Fixtures that every test may use, and how random tests are run and reported."""

import gc
import os
import random
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers
from shardkv_node.process.log_queue import WAIT_VARIABLE
from shardkv_node.process.periodic import CHECK_VARIABLE
from shardkv_testing.process import ServerProcess

from tests.support.oracle import SETTINGS, Additional, Redis, Redis88, Valkey, redis_servers
from tests.support.processes import Node, OptionValue, start_nodes

# A busy machine with two cores makes every deadline a coin toss, so none of the profiles has one.
_common = settings(deadline=None, print_blob=True, suppress_health_check=[HealthCheck.too_slow])
settings.register_profile("dev", _common, max_examples=20)
# The same examples in each run of one commit: a verdict on the commit, not on luck. "search" does the searching.
settings.register_profile("ci", _common, max_examples=30, derandomize=True)
settings.register_profile("search", _common, max_examples=1000)
settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "dev"))
if settings().derandomize:
    # Hypothesis also draws constants from the modules imported so far, and those depend on the order of the tests.
    providers._get_local_constants = providers.Constants

# Workers inherit the seed. Not as SHARDKV_SEED, which also overrides the fixed seeds of some tests.
_drawn = os.environ.setdefault("SHARDKV_DRAWN_SEED", str(random.SystemRandom().randrange(1 << 32)))
SEED = int(os.environ.get("SHARDKV_SEED") or _drawn)

# However busy the machine is, a node writes each log line before it goes on. So a test may read the log after a reply.
os.environ[WAIT_VARIABLE] = "60000"
# A node exits if a periodic job has work, and no event has woken it.
os.environ[CHECK_VARIABLE] = "1"

pytest_plugins = ["tests.support.cpu_times", "tests.support.failures"]


_TESTS = Path(__file__).parent
#: The files and folders whose tests ``make test`` runs.
SAMPLE = {_TESTS.parent / line for line in (_TESTS / "sample.txt").read_text().split("\n") if line.startswith("tests/")}
#: Fixtures that need what ``make test`` does not install.
EXTENDED_FIXTURES = {"_valkey_process", "valkey_process", "_redis88_process", "_browser"}


def _is_additional_server(value: object) -> bool:
    """Whether a test's parameter names such a server: by class, version or profile."""
    if isinstance(value, tuple | list):
        return any(map(_is_additional_server, value))
    kind = redis_servers().get(value) if isinstance(value, str) else getattr(value, "server", value)
    return isinstance(kind, type) and issubclass(kind, Additional)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    """Mark the tests of the sample, and those whose fixtures or parameters ask for a browser or another server."""
    for item in items:
        if not SAMPLE.isdisjoint((item.path, *item.path.parents)):
            item.add_marker(pytest.mark.sample)
        parameters = list(item.callspec.params.values()) if hasattr(item, "callspec") else []
        if EXTENDED_FIXTURES.intersection(item.fixturenames) or _is_additional_server(parameters):
            item.add_marker(pytest.mark.extended)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--host-names", action="store_true", help="cluster nodes announce localhost, not an address")


def pytest_configure(config: pytest.Config) -> None:
    """With ``--host-names``, change the options of every server just before it starts."""
    begin = ServerProcess.begin

    def begin_with_name(server: ServerProcess) -> None:
        # Other hosts are not called localhost, and Redis 7.0 and the early releases cannot dial a name.
        is_plain = server.host == "127.0.0.1" and getattr(server, "program", Node.program) == Node.program
        if is_plain and server.options.get("cluster-enabled") in ("yes", True) and "bind" not in server.options:
            server.options.setdefault("cluster-announce-ip", "localhost")
        begin(server)

    if config.getoption("--host-names"):
        ServerProcess.begin = begin_with_name


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Collecting the tests makes little garbage, so the collector rests meanwhile."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.enable()


def pytest_collection_finish() -> None:
    """Spare the collector the imported modules and collected tests, and run it less often."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(20_000, 10, 10)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    Additional.forbidden = not any(map(item.get_closest_marker, ("extended", "long")))
    Node.forked = not item.get_closest_marker("unforked")


def pytest_report_header() -> str:
    """How to repeat what is random in this run."""
    return f"SHARDKV_SEED={SEED} HYPOTHESIS_PROFILE={settings.get_current_profile_name()}"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds the seed to the report of a failed test that used it."""
    report = yield
    if report.failed and "seed" in getattr(item, "fixturenames", ()):
        report.sections.append(("random", f"repeat with SHARDKV_SEED={SEED}"))
    return report


@pytest.fixture(autouse=True, scope="module")
def garbage_collected() -> Iterator[None]:
    """What a module leaves open in a cycle is reported for that module, and not for a later test. What survives
    is spared later collections, which would otherwise grow slower with each module."""
    yield
    gc.collect()
    gc.freeze()


@pytest.fixture
def seed() -> int:
    """The seed of this run: SHARDKV_SEED, or a new one each time; printed when the test fails."""
    return SEED


@pytest.fixture(scope="session")
def _redis_processes() -> Iterator[Callable[[type[Redis]], Redis]]:
    """One running redis-server of each version, started when it is first asked for."""
    started: dict[type[Redis], Redis] = {}
    with ExitStack() as running:

        def process(kind: type[Redis]) -> Redis:
            if kind not in started:
                started[kind] = running.enter_context(kind(**SETTINGS))
            return started[kind]

        yield process


@pytest.fixture(scope="module", params=redis_servers() or [""])
def redis_kind(request: pytest.FixtureRequest) -> type[Redis]:
    """A redis-server for tests that start their own; they run once with each version that there is."""
    if not request.param:
        pytest.fail("there is no redis-server: 'make tools' provides it")
    return redis_servers()[request.param]


@pytest.fixture(scope="module")
def redis_process(redis_kind: type[Redis], _redis_processes: Callable[[type[Redis]], Redis]) -> Redis:
    """The server behind ``oracle``, not emptied, for random tests: ``differences`` does that for each example."""
    return _redis_processes(redis_kind)


@pytest.fixture(scope="session")
def _valkey_process() -> Iterator[Valkey]:
    with Valkey(**SETTINGS) as server:
        yield server


@pytest.fixture(scope="session")
def _redis88_process() -> Iterator[Redis88]:
    with Redis88(**SETTINGS) as server:
        yield server


@pytest.fixture(scope="module")
def _node_process() -> Iterator[Node]:
    with Node(**SETTINGS) as server:
        yield server


@pytest.fixture
def oracle(redis_process: Redis) -> Redis:
    """A redis-server with no keys in it, shared by all tests: leave its options as they are."""
    redis_process.wipe()
    return redis_process


@pytest.fixture
def valkey(_valkey_process: Valkey) -> Valkey:
    """A valkey-server 9.1 with no keys in it, shared by all tests: leave its options as they are."""
    _valkey_process.wipe()
    return _valkey_process


@pytest.fixture
def redis88(_redis88_process: Redis88) -> Redis88:
    """A redis-server 8.8 with no keys in it, shared by all tests: leave its options as they are."""
    _redis88_process.wipe()
    return _redis88_process


@pytest.fixture
def node(_node_process: Node) -> Node:
    """A standalone shardkv-node with no keys in it, shared by the tests of a module."""
    _node_process.wipe()
    return _node_process


@pytest.fixture
def start_node() -> Iterator[Callable[..., Node]]:
    """Starts a node of the test's own, with options: ``start_node(maxclients=10)``."""
    started: list[Node] = []

    def start(**options: OptionValue) -> Node:
        defaults: dict[str, OptionValue] = {"save": "", "appendonly": "no"}
        node = Node(**(defaults | options))
        started.append(node)
        return node.start()

    yield start
    for node in started:
        node.stop()


@pytest.fixture
def cluster_nodes() -> Iterator[Callable[..., list[Node]]]:
    """Starts nodes in cluster mode that haven't met: ``cluster_nodes(3, cluster_node_timeout=500)``."""
    started: list[Node] = []

    def start(count: int, **options: OptionValue) -> list[Node]:
        nodes = start_nodes(count, **options)
        started.extend(nodes)
        return nodes

    yield start
    for node in started:
        node.stop()
