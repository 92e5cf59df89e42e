"""What works on every platform, Windows included. This file needs only an installed shardkv and its client libraries,
so it can be run by itself: ``pytest --noconftest``."""

import asyncio
import multiprocessing
import select
import socket
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any

import pytest
import redis
import valkey
import valkey.asyncio
from freezegun import freeze_time

import shardkv as package

#: An application that connects when it is imported, and in its workers. Its argument is the port of its server.
APPLICATION = """
import asyncio, multiprocessing, sys
from concurrent.futures import ProcessPoolExecutor
import redis, redis.asyncio, shardkv

ADDRESS = {"host": "127.0.0.1", "port": int(sys.argv[1]), "password": "of the real server", "socket_timeout": 20}

async def count():
    async with redis.asyncio.Redis(**ADDRESS) as client:
        await client.incr("work")

def work(*methods):
    asyncio.run(count())
    for method in methods[:1]:
        with ProcessPoolExecutor(1, multiprocessing.get_context(method)) as pool:
            pool.submit(work, *methods[1:]).result()

if __name__ == "__main__":
    engine = shardkv.InProcess()
    with engine.redirect():
        work(*sys.argv[2:])
    print(*map(int, engine.client().mget("work", "imports")))
else:
    redis.Redis(**ADDRESS).incr("imports")
"""


def test_the_fixture_has_a_clock_and_the_built_in_modules(shardkv: Any) -> None:
    shardkv.set("session", "ada", ex=60)
    shardkv.clock.advance(minutes=2)
    assert shardkv.get("session") is None
    shardkv.json().set("user", "$", {"name": "ada"})
    assert shardkv.json().get("user", "$.name") == ["ada"]
    assert shardkv.eval("return string.format('%d', 1.7e12)", 0) == b"1700000000000"


def test_blpop_is_woken_by_a_thread_and_times_out_under_freezegun(shardkv: Any) -> None:
    pusher = threading.Timer(0.02, shardkv.server.client().rpush, ("jobs", "one"))
    pusher.start()
    assert shardkv.blpop("jobs", timeout=20) == (b"jobs", b"one")
    pusher.join()
    with freeze_time("2030-01-01"):
        assert shardkv.blpop("jobs", timeout=0.02) is None


def test_a_subscriber_can_be_selected_like_a_socket(shardkv: Any) -> None:
    with shardkv.pubsub() as subscriber:
        subscriber.subscribe("news")
        assert subscriber.get_message(timeout=20)["type"] == "subscribe"
        sock = subscriber.connection._sock
        assert select.select([sock], [], [], 0)[0] == []
        shardkv.publish("news", "hello")
        assert select.select([sock], [], [], 20)[0] == [sock]
        assert subscriber.get_message()["data"] == b"hello"
        assert select.select([sock], [], [], 0)[0] == []


def test_listen_serves_the_engine_on_a_port(shardkv: Any) -> None:
    with shardkv.server.listen() as port, redis.Redis("127.0.0.1", port) as client:
        client.set("a", 1)
    assert shardkv.get("a") == b"1"


def test_the_redirect_covers_redis_py_and_valkey_py(shardkv_redirect: Any) -> None:
    async def count() -> None:
        async with valkey.asyncio.Valkey(host="127.0.0.1", port=1) as client:
            await client.incr("visits")

    redis.Redis("127.0.0.1", 1).incr("visits")
    valkey.Valkey.from_url("valkeys://app:secret@127.0.0.1:1").incr("visits")
    asyncio.run(count())
    assert shardkv_redirect.get("visits") == b"3"


def test_valkey_py_has_clients_in_process(shardkv: Any) -> None:
    client = shardkv.server.valkey_client(decode_responses=True)
    assert isinstance(client, valkey.Valkey)
    with client.pubsub(ignore_subscribe_messages=True) as subscriber:
        subscriber.subscribe("news")
        assert client.pipeline().set("a", 1, ex=5).publish("news", "hello").execute() == [True, 1]
        assert next(subscriber.listen())["data"] == "hello"
    later = shardkv.server.async_valkey_client()
    assert [asyncio.run(later.incr("a")) for _ in range(2)] == [2, 3]
    client.clock.advance(6)
    assert client.get("a") is None
    with pytest.raises(TypeError, match=r"valkey\.Valkey takes no argument 'maxmemory'"):
        package.Valkey(maxmemory="1mb")


def test_valkey_clients_of_one_address_share_their_data() -> None:
    package.Valkey.from_url("valkey://shared:6379/1").set("a", 1)
    pool = valkey.ConnectionPool(host="shared", db=1, connection_class=package.ValkeyConnection)
    assert valkey.Valkey(connection_pool=pool).get("a") == package.Valkey("shared", 6379, 1).get("a") == b"1"
    assert package.Valkey(db=1).get("a") is None


def test_the_fixtures_need_no_redis_py_beside_valkey_py(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text("import sys\nsys.modules['redis'] = None\n")
    (tmp_path / "test_it.py").write_text(
        "import valkey\n"
        "def test_it(shardkv_redirect):\n"
        "    valkey.Valkey('127.0.0.1', 1).set('a', 1)\n"
        "    assert shardkv_redirect.get('a') == b'1'\n"
    )
    words = [sys.executable, "-m", "pytest", "-q", "-p", "no:hypothesispytest"]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout


def test_spawned_workers_and_their_workers_reach_the_engine_and_not_the_server(tmp_path: Path) -> None:
    methods = [name for name in ("fork", "forkserver", "spawn") if name in multiprocessing.get_all_start_methods()]
    (tmp_path / "application.py").write_text(APPLICATION)
    with socket.create_server(("127.0.0.1", 0)) as server:
        words = [sys.executable, "application.py", str(server.getsockname()[1]), *methods]
        done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
        assert select.select([server], [], [], 0)[0] == []
    assert done.stdout.split() == [str(1 + len(methods)), str(len(set(methods) - {"fork"}))], done.stderr


def test_the_simulator_fails_over_after_a_kill() -> None:
    cluster = package.simulate(seed=7, nodes=6)
    first = cluster.primary_of("a")
    cluster.kill(first)
    cluster.wait_until_ok()
    assert cluster.primary_of("a") != first


@pytest.mark.skipif(sys.platform != "win32", reason="nodes run here")
def test_servers_and_clusters_point_to_wsl_on_windows(request: pytest.FixtureRequest) -> None:
    for make in (package.Server, package.Cluster, lambda: request.getfixturevalue("shardkv_cluster")):
        with pytest.raises(package.ServerFault, match="WSL"):
            make()
