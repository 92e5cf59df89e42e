"""The pytest plugin as its users have it: in a pytest run of its own, with nothing imported."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.ports import free_port

pytestmark = pytest.mark.wire

#: Plugins of this environment that would slow down a short run.
_UNRELATED = [f"-pno:{name}" for name in ("hypothesispytest", "anyio", "fakefs", "random_order", "timeout")]


def run(folder: Path, tests: str, *words: str, ini: str = "") -> str:
    """pytest's output for these tests."""
    (folder / "test_it.py").write_text(tests)
    (folder / "pytest.ini").write_text(f"[pytest]\n{ini}")
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *_UNRELATED, *words]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=120, check=False).stdout


def test_fixtures_are_there_and_clean(tmp_path: Path) -> None:
    said = run(
        tmp_path,
        """
import pytest, redis

def test_in_process(shardkv):
    shardkv.set("greeting", "hello", ex=60)
    shardkv.clock.advance(minutes=2)
    assert shardkv.get("greeting") is None
    shardkv.set("left", "behind")

def test_clean(shardkv):
    assert shardkv.keys() == []

def test_redirected(shardkv_redirect):
    redis.Redis.from_url("redis://cache:6379/0").set("a", 1)
    assert shardkv_redirect.get("a") == b"1"

@pytest.mark.parametrize("turn", range(2))
def test_server(shardkv_server, turn):
    client = shardkv_server.client()
    assert client.get("a") is None
    assert client.config_get("maxmemory")["maxmemory"] == "10485760"
    client.set("a", 1)
    client.config_set("maxmemory", 0)

@pytest.mark.shardkv(maxmemory="5mb")
def test_marked(shardkv_server):
    assert shardkv_server.config["maxmemory"] == "5242880"

def test_failover(shardkv_cluster):
    client = shardkv_cluster.client()
    client.set("a", 1)
    shardkv_cluster.kill_primary_of("a")
    assert client.get("a") == b"1"

def test_whole_again(shardkv_cluster, shardkv_clusters):
    assert shardkv_cluster.client().get("a") is None
    assert len(shardkv_clusters(shards=2, replicas=0).nodes) == 2
""",
        ini="shardkv_options =\n    maxmemory=10mb\n",
    )
    assert "8 passed" in said, said


def test_each_test_gets_new_nodes_at_the_same_addresses(tmp_path: Path) -> None:
    tests = """
import pytest, redis
pytestmark = pytest.mark.parametrize("turn", range(2))
KEPT, OPEN = {}, []

def test_server(shardkv_server, turn):
    kept = KEPT.setdefault("client", shardkv_server.client())
    assert kept.info()["process_id"] == shardkv_server.pid
    assert (kept.rpush("jobs", 1), kept.lpop("jobs")) == (1, b"1")
    assert [path.name for path in shardkv_server.folder.glob("*.rdb")] == kept.acl_log() == []
    assert kept.eval("return cjson.encode(1.23456)", 0) == b"1.23456"
    kept.eval("cjson.encode_number_precision(3)", 0)
    kept.save()
    for words in ("AUTH nobody wrong", "BLPOP jobs 0"):
        OPEN.append(redis.Connection(host=shardkv_server.host, port=shardkv_server.port))
        OPEN[-1].send_command(*words.split())
    kept.execute_command("ACL SETUSER default -@dangerous")

def test_the_address_works_without_the_fixture(turn):
    assert KEPT["client"].ping()

def test_paused(shardkv_server, turn):
    assert KEPT["client"].info()["process_id"] == shardkv_server.pid
    shardkv_server.pause()

def test_cluster(shardkv_clusters, turn):
    cluster = shardkv_clusters(shards=1, replicas=1, endpoint=True, cluster_node_timeout=60_000)
    ports = [(node.port, node.endpoint_port) for node in cluster.nodes]
    assert KEPT.setdefault("ports", ports) == ports
    for node in cluster.nodes:
        assert node.config["maxmemory-policy"] == "noeviction"
    cluster.nodes[1].client().config_set("maxmemory-policy", "allkeys-lru")

def test_a_folder_of_the_user(shardkv_servers, tmp_path_factory, turn):
    assert shardkv_servers(dir=tmp_path_factory.getbasetemp(), appendonly=True).client().incr("a") == 1
"""
    said = run(tmp_path, tests, f"--basetemp={tmp_path / 'temporary'}")
    assert "10 passed" in said, said


def test_a_kept_server_stays_usable_and_no_idle_replica_joins_the_next_test(tmp_path: Path) -> None:
    tests = """
import pytest, redis

kept = {}

@pytest.mark.parametrize("turn", range(3))
@pytest.mark.shardkv(unixsocket="node.sock")
def test_kept(shardkv_server, turn):
    assert kept.setdefault("server", shardkv_server).request("INCR", "a") == 1
    with redis.Redis(unix_socket_path=kept.setdefault("path", f"{shardkv_server.folder}/node.sock")) as client:
        assert client.incr("a") == 2

def test_replication(shardkv_servers):
    primary, kept["replica"] = shardkv_servers(), shardkv_servers()
    kept["replica"].request("REPLICAOF", primary.host, primary.port)

def test_alone(shardkv_server):
    assert shardkv_server is not kept["replica"]
    assert kept["replica"].request("ROLE")[0] == "master"
"""
    assert "5 passed" in run(tmp_path, tests)


def test_what_a_kept_client_writes_between_tests_is_gone(tmp_path: Path) -> None:
    tests = """
KEPT = []
def test_first(shardkv):
    KEPT.append(shardkv)

def test_without_the_fixture():
    KEPT[0].set("a", 1)

def test_next(shardkv):
    assert KEPT[0].incr("a") == 1
    assert shardkv.get("a") == b"1"
"""
    said = run(tmp_path, tests)
    assert "3 passed" in said, said


def test_a_failure_shows_the_log(tmp_path: Path) -> None:
    said = run(tmp_path, "def test_it(shardkv_server):\n    assert shardkv_server.client().get('a')\n")
    assert "log of the node on port" in said
    assert "Ready to accept connections" in said


def test_workers_do_not_meet(tmp_path: Path) -> None:
    tests = """
import pytest
@pytest.mark.parametrize("turn", range(12))
def test_it(shardkv_server, turn):
    assert shardkv_server.client().incr("a") == 1
"""
    said = run(tmp_path, tests, "-n", "2")
    assert "12 passed" in said, said


def test_a_bad_option_is_named(tmp_path: Path) -> None:
    said = run(tmp_path, "def test_it(shardkv_server): pass\n", "--shardkv-option", "maxmemory")
    assert "NAME=VALUE, not 'maxmemory'" in said


def test_a_run_without_it_imports_nothing_of_it(tmp_path: Path) -> None:
    tests = """
import sys
def test_it():
    assert [name for name in sys.modules if name.startswith("shardkv")] == ["shardkv_testing", "shardkv_testing.plugin"]
"""
    said = run(tmp_path, tests)
    assert "1 passed" in said, said


def test_a_redirect_for_the_run_covers_imports_and_subprocesses(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text("import redis\nredis.Redis(unix_socket_path='none.sock').incr('a')\n")
    port = free_port()
    tests = f"""
import redis, subprocess, sys
client = redis.Redis(unix_socket_path="none.sock")
client.incr("a")

def test_kept():
    assert client.incr("a") == 3

def test_subprocess():
    subprocess.run([sys.executable, "-c", "import redis; redis.Redis('127.0.0.1', {port}).incr('a')"], check=True)
    assert client.get("a") == b"4"

def test_real_nodes_are_not_redirected(shardkv_server):
    assert shardkv_server.client().info()["process_id"] == shardkv_server.pid

def test_emptied_on_request(shardkv):
    assert client.incr("a") == 1
    assert shardkv.get("a") == b"1"
"""
    said = run(tmp_path, tests, ini=f"shardkv_redirect = all\nshardkv_listen = {port}\n")
    assert "4 passed" in said, said


@pytest.mark.parametrize(("scope", "second"), [("class", 1), ("session", 2)])
def test_the_redirect_fixture_lasts_for_its_scope(tmp_path: Path, scope: str, second: int) -> None:
    tests = f"""
import pytest, redis, unittest

@pytest.mark.usefixtures("shardkv_redirect")
class TestFirst(unittest.TestCase):
    expected = 1

    @classmethod
    def setUpClass(cls):
        cls.client = redis.Redis(unix_socket_path="none.sock")
        cls.client.incr("a")

    def test_it(self):
        assert int(self.client.get("a")) == self.expected

class TestSecond(TestFirst):
    expected = {second}
"""
    said = run(tmp_path, tests, ini=f"shardkv_scope = {scope}\n")
    assert "2 passed" in said, said


def test_pytest_does_not_rewrite_the_engine(tmp_path: Path) -> None:
    # What pytest does itself for an installed wheel, but not for an editable checkout.
    (tmp_path / "conftest.py").write_text("import pytest\npytest.register_assert_rewrite('shardkv')\n")
    tests = """
import sys
def test_it(shardkv):
    assert type(sys.modules["shardkv.engine.engine"].__loader__).__name__ == "SourceFileLoader"
"""
    said = run(tmp_path, tests)
    assert "1 passed" in said, said


def test_modules_are_found_where_the_test_finds_them(tmp_path: Path) -> None:
    (tmp_path / "late").mkdir()
    for path in (tmp_path / "one.py", tmp_path / "two.py", tmp_path / "late" / "three.py"):
        path.write_text(f'''
from shardkv.module import Context, Module
module = Module("{path.stem}", version="1.0.0")

@module.command("{path.stem.upper()}")
def answer(ctx: Context) -> int:
    """Returns 1."""
    return 1
''')
    tests = """
import asyncio, pytest, redis
from shardkv import Cluster, InProcess, Server, async_client, client

@pytest.mark.shardkv(loadmodule="two")
def test_a_mark_adds_to_the_ini_file(shardkv, shardkv_server):
    for each in (shardkv, shardkv_server.client()):
        assert each.execute_command("ONE") == each.execute_command("TWO") == 1

@pytest.mark.parametrize("given", [{"modules": "three"}, {"loadmodule": ["one", "three"]}])
def test_a_path_that_is_added_late(monkeypatch, given):
    monkeypatch.syspath_prepend("late")
    assert client(**given).execute_command("THREE") == InProcess(**given).client().execute_command("THREE") == 1
    assert asyncio.run(async_client(**given).execute_command("THREE")) == 1
    with Cluster(1, 0, **given) as cluster:
        assert cluster.nodes[0].request("THREE") == 1
    with pytest.raises(redis.ResponseError, match="unknown command"):
        client().execute_command("THREE")

def test_a_file_in_the_current_folder(monkeypatch):
    monkeypatch.chdir("late")
    with Server(modules="three.py") as server:
        assert server.request("THREE") == 1
"""
    said = run(tmp_path, tests, ini="shardkv_options = loadmodule=one\n")
    assert "4 passed" in said, said
