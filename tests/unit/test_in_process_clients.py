"""The ways in which suites written for fakeredis or for a server reach an engine in this process."""

import asyncio
import copy
import gc
import inspect
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
import redis
import redis.asyncio
from redis._parsers import _AsyncRESP2Parser
from shardkv_testing import in_process
from shardkv_testing.options import node_options

import shardkv
from tests.support.forks import in_fork
from tests.support.processes import wait_for

SETTINGS: dict[str, Any] = {
    "db": 1, "max_connections": 5, "socket_keepalive": True, "single_connection_client": True, "ssl": True,
    "ssl_cert_reqs": "none", "ssl_ca_certs": "missing.pem", "unix_socket_path": "missing.sock", "username": "shop",
    "password": "secret", "client_name": "shop", "health_check_interval": 30, "protocol": 2,
}  # fmt: skip


@pytest.fixture(autouse=True)
def _own_addresses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(in_process, "_BY_ADDRESS", {})


@pytest.fixture
def server() -> Any:
    """A new engine."""
    return shardkv.InProcess()


def run(result: Any) -> Any:
    """The reply of either kind of client."""
    return asyncio.run(result) if inspect.iscoroutine(result) else result


@pytest.mark.filterwarnings("ignore:Call to .* deprecated:DeprecationWarning")
@pytest.mark.parametrize(("make", "base"), [(shardkv.client, redis.Redis), (shardkv.async_client, redis.asyncio.Redis)])
def test_every_argument_of_redis_py_is_accepted(make: Any, base: Any) -> None:
    defaults = {name: one.default for name, one in inspect.signature(base.__init__).parameters.items()}
    del defaults["self"]
    assert run(make(**defaults).ping())
    info = run(make(**defaults | SETTINGS).client_info())
    assert (info["db"], info["name"]) == (1, "shop")


def test_a_wrong_argument_is_named_at_once(server: Any) -> None:
    with pytest.raises(TypeError, match=r"'maxmemory'.*InProcess"):
        shardkv.client(maxmemory="1mb")
    with pytest.raises(TypeError, match=r"server\.client"):
        shardkv.client(server=server)
    with pytest.raises(TypeError, match="not str"):
        shardkv.Redis(server="cache")
    with pytest.raises(ValueError, match="HOST:PORT"), server.redirect("redis://cache:6379"):
        pass


def test_credentials_count_once_the_engine_has_some() -> None:
    shardkv.Redis("cache", password="ignored", protocol=2).config_set("requirepass", "right")
    assert shardkv.Redis("cache", password="right").ping()
    with pytest.raises(redis.AuthenticationError):
        shardkv.Redis("cache", password="wrong").ping()


def test_clients_of_one_address_share_an_engine() -> None:
    shardkv.Redis("cache", 6379, 2).set("a", 1)
    url = "rediss://shop:secret@cache/2?ssl_cert_reqs=none"
    async_pool = redis.asyncio.ConnectionPool.from_url("redis://cache/2", connection_class=shardkv.AsyncConnection)
    same: list[Any] = [
        shardkv.Redis.from_url(url),
        shardkv.AsyncRedis.from_url(url),
        shardkv.Redis(connection_pool=redis.ConnectionPool.from_url(url)),
        redis.Redis.from_url(url, connection_class=shardkv.Connection),
        redis.asyncio.Redis(connection_pool=async_pool),
        shardkv.InProcess.at("cache:6379").client(db=2),
    ]
    assert [run(client.get("a")) for client in same] == [b"1"] * len(same)
    others = [shardkv.Redis("cache", 6380, 2), shardkv.Redis(db=2), shardkv.client(host="cache", db=2)]
    assert [client.get("a") for client in others] == [None] * len(others)


def test_the_class_can_replace_that_of_redis_py(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(redis, "Redis", shardkv.Redis)
    redis.Redis("cache", single_connection_client=True).set("a", 1)
    assert redis.Redis.from_url("redis://cache").get("a") == b"1"


def test_an_engine_can_be_named_in_settings_and_subclasses(server: Any) -> None:
    class Store(shardkv.Redis):
        pass

    Store.server = server
    client: Any = Store.from_url("redis://cache")
    client.set("a", 1)
    settings: dict[str, Any] = copy.deepcopy({"connection_class": shardkv.Connection, "server": server})
    assert redis.Redis(connection_pool=redis.ConnectionPool(**settings)).get("a") == b"1"
    assert shardkv.Redis(connection_pool=client.connection_pool).server is server
    assert client.client().get("a") == b"1"
    assert isinstance(client, Store)


@pytest.mark.parametrize("make", [shardkv.client, shardkv.async_client])
def test_an_outage_raises_connection_errors_and_keeps_the_data(make: Any) -> None:
    client = make()
    run(client.set("a", 1))
    client.server.connected = False
    for down in (client, make(connected=False)):
        with pytest.raises(redis.ConnectionError, match="connected is False"):
            run(down.get("a"))
    client.server.connected = True
    assert run(client.get("a")) == b"1"


def test_an_outage_ends_blocked_commands_and_reset_ends_it(server: Any) -> None:
    with ThreadPoolExecutor() as threads:
        blocked = threads.submit(server.client().blpop, "jobs", 10)
        wait_for(lambda: server.client().info("clients")["blocked_clients"])
        server.connected = False
        assert isinstance(blocked.exception(), redis.ConnectionError)
    server.reset()
    assert server.client().ping()


@pytest.mark.parametrize(
    "arguments", [{}, {"single_connection_client": True}, {"parser_class": _AsyncRESP2Parser, "protocol": 2}]
)
def test_an_async_client_outlives_its_event_loops(server: Any, arguments: dict[str, Any]) -> None:
    client = server.async_client(**arguments)

    async def work(tasks: int) -> None:
        await asyncio.gather(*(client.incr("n") for _ in range(tasks)))
        assert await client.blpop("jobs", 0.01) is None
        assert await client.echo("x" * 200_000) == b"x" * 200_000

    for tasks in (3, 6, 9):
        asyncio.run(work(tasks))
    assert run(client.get("n")) == b"18"
    server.reset()
    assert server.client().get("n") is None


def test_a_subscription_outlives_its_event_loop(server: Any) -> None:
    listener = server.async_client().pubsub()
    run(listener.subscribe("news"))
    assert server.client().publish("news", "hi") == 1
    assert [run(listener.get_message())["data"] for _ in range(2)] == [1, b"hi"]
    server.reset()


def test_unclosed_async_clients_go_without_a_warning(server: Any, tmp_path: Path) -> None:
    with server.redirect():
        run(server.async_client(single_connection_client=True).ping())
        run(redis.asyncio.Redis(unix_socket_path=str(tmp_path / "none")).ping())
        gc.collect()
    assert len(server.client().client_list()) == 1


def test_redirects_may_end_in_any_order(server: Any, tmp_path: Path) -> None:
    path, other, original = str(tmp_path / "none"), shardkv.InProcess(), redis.Connection._connect
    with ExitStack() as first:
        first.enter_context(server.redirect())
        with other.redirect(path):
            redis.Redis(unix_socket_path=path).incr("a")
            first.close()
            redis.Redis(unix_socket_path=path).incr("a")
    assert other.client().get("a") == b"2"
    assert redis.Connection._connect is original


@pytest.mark.parametrize("make", [shardkv.client, shardkv.async_client])
def test_forked_processes_share_the_engine(make: Any) -> None:
    client = make()
    run(client.incr("a"))
    assert in_fork(lambda: run(client.incr("a")) == 2)
    assert in_fork(lambda: in_fork(lambda: run(client.incr("a")) == 3))
    assert run(client.get("a")) == b"3"


def test_an_engine_serves_a_port_on_request(server: Any) -> None:
    with server.listen() as port, redis.Redis("127.0.0.1", port) as client:
        pipeline = client.pipeline(transaction=False)
        for _ in range(200):
            pipeline.echo("x" * 100_000)
        assert len(pipeline.execute()) == 200
        client.set("a", 1)
        assert client.blpop(["jobs"], 0.01) is None
    assert server.client().get("a") == b"1"


def test_modules_have_two_spellings() -> None:
    assert node_options({"modules": "a"}) == node_options({"loadmodule": ["a"]}) == {"loadmodule": ["a"]}
    assert node_options({"loadmodule": "a", "modules": ("b", "a")}) == {"loadmodule": ["a", "b"]}
    assert node_options({"modules": []}) == {}


@pytest.mark.parametrize("protocol", [2, 3])
@pytest.mark.parametrize("login", [":secret", "app:secret"])
@pytest.mark.parametrize("options", [{}, {"requirepass": "secret"}])
def test_a_redirected_url_may_name_a_user(options: dict[str, str], login: str, protocol: int) -> None:
    url = f"redis://{login}@127.0.0.1:1?protocol={protocol}"

    async def ping() -> object:
        async with redis.asyncio.Redis.from_url(url) as client:
            return await client.ping()

    server = shardkv.InProcess(**options)
    with server.redirect():
        assert redis.Redis.from_url(url).ping()
        assert asyncio.run(ping())
        server.client(password=options.get("requirepass")).acl_setuser("app", enabled=True, passwords="+other")
        with pytest.raises(redis.AuthenticationError):
            redis.Redis.from_url("redis://app:secret@127.0.0.1:1").ping()


def test_a_star_import_leaves_out_the_clients_whose_library_is_missing():
    code = "import sys; sys.modules['valkey'] = None; from shardkv import *; print(Redis.__name__, 'Valkey' in dir())"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "Redis False\n"


@pytest.mark.parametrize("kind", [shardkv.Redis, shardkv.AsyncRedis, shardkv.Valkey])
@pytest.mark.parametrize("spec", [None, redis.ConnectionPool(host="none")])
def test_a_mock_may_be_the_pool(kind, spec):
    pool = mock.MagicMock(spec=spec)
    assert kind(connection_pool=pool).connection_pool is pool


def test_a_pool_with_a_factory_of_connections_lends_its_settings():
    pool = redis.ConnectionPool(decode_responses=True)
    pool.connection_class = lambda **_: pytest.fail("a real connection")
    assert shardkv.Redis(server=shardkv.InProcess(), connection_pool=pool).echo("a") == "a"
