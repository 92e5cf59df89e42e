"""In a worker process, a control acts on the engine that the clients talk to."""

import subprocess
import sys
import threading
from unittest import mock

import pytest
import redis
from shardkv_testing import unpatched

import shardkv
from tests.support.forks import in_fork

pytestmark = pytest.mark.filterwarnings("ignore:.*multi-threaded:DeprecationWarning")


@pytest.fixture
def client():
    client = shardkv.InProcess(maxmemory="50mb").client()
    client.set("a", 1, ex=600)
    return client


def test_a_fork_moves_the_clock_of_the_shared_engine(client):
    clock = client.clock

    def move():
        clock.freeze()
        clock.advance(601)
        return clock.frozen and client.get("a") is None and client.time()[0] == int(clock.seconds)

    assert in_fork(move)
    assert (clock.frozen, client.get("a")) == (True, None)
    assert in_fork(lambda: clock.resume() or not clock.frozen)
    assert not clock.frozen


def test_a_fork_begins_an_outage_and_resets_the_shared_engine(client):
    server = client.server

    def disconnect():
        server.connected = False
        with pytest.raises(redis.ConnectionError):
            client.ping()
        return not server.connected

    client.clock.freeze()
    assert in_fork(disconnect)
    assert not server.connected
    assert in_fork(lambda: in_fork(lambda: server.reset() or client.keys() == []))
    assert (server.connected, client.clock.frozen, client.keys()) == (True, False, [])


def test_a_fork_reads_the_log_and_serves_a_port(client):
    def serve():
        with client.server.listen() as port:
            redis.Redis("127.0.0.1", port).eval("redis.log(redis.LOG_WARNING, redis.call('GET', 'a'))", 0)
        return client.server.log == ["warning: 1"]

    assert in_fork(serve)


def test_a_control_raises_once_the_parent_has_ended():
    code = """
import os, time, shardkv
server, parent = shardkv.InProcess(), os.getpid()
if not os.fork():
    while os.getppid() == parent:
        time.sleep(0.01)
    for control in (server.reset, server.clock.freeze, lambda: server.connected):
        try:
            control()
        except ConnectionError as error:
            print(error)
"""
    said = subprocess.check_output([sys.executable, "-c", code], text=True, timeout=120)
    assert said.count("which this one cannot reach") == 3


def test_a_worker_can_have_its_own_engine_and_share_that(client):
    def work():
        assert client.get("a") == b"1"
        shardkv.use_own_engines()
        assert client.keys() == []
        assert client.config_get("maxmemory") == {"maxmemory": str(50 << 20)}
        client.clock.freeze()
        assert in_fork(lambda: client.set("b", 1))
        shardkv.use_own_engines()
        return client.keys() == [b"b"]

    assert in_fork(work)
    assert (client.keys(), client.clock.frozen) == ([b"a"], False)


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_a_redirect_follows_to_the_engine_of_a_worker(method, tmp_path):
    (tmp_path / "main.py").write_text(f"""
import multiprocessing, redis, shardkv
client = redis.Redis(unix_socket_path="none.sock")

def work():
    shared = client.incr("a")
    shardkv.use_own_engines()
    return shared, client.incr("a"), client.config_get("maxmemory")["maxmemory"]

if __name__ == "__main__":
    with shardkv.InProcess(maxmemory=50_000_000).redirect():
        client.set("a", 10)
        with multiprocessing.get_context("{method}").Pool(1) as pool:
            print(*pool.apply(work), client.incr("a"))
""")
    said = subprocess.check_output([sys.executable, "main.py"], cwd=tmp_path, text=True, timeout=120)
    assert said == "11 1 50000000 12\n"


@pytest.mark.parametrize("hook", ["int", "lambda: None"])
def test_a_fork_is_served_while_its_parent_only_waits_for_it(hook):
    code = f"""
import os, shardkv
client = shardkv.client()
os.register_at_fork(after_in_parent={hook})
os._exit(os.waitstatus_to_exitcode(os.waitpid(os.fork() or os._exit(client.incrby("a", 7)), 0)[1]))
"""
    assert subprocess.run([sys.executable, "-c", code], timeout=120, check=False).returncode == 7


def test_a_program_ends_although_a_stopped_thread_has_the_engine():
    code = """
import threading, shardkv
engine = shardkv.InProcess()
client, has_turn = engine.client(), threading.Event()
client.ping()
work = lambda: has_turn.set() or threading.Event().wait()
threading.Thread(target=engine._host.turns.run, args=[work], daemon=True).start()
has_turn.wait()
"""
    subprocess.run([sys.executable, "-c", code], timeout=120, check=True)


def test_an_engine_has_no_thread_during_a_fork():
    """Python warns of any thread that it finds after the hooks. Here the last hook counts them, without any
    Python code."""
    code = """
import os, sys, threading, time, shardkv
client, counts, children = shardkv.client(), [], []
os.register_at_fork(after_in_parent=map(counts.append, map(len, iter(sys._current_frames, None))).__next__)
worker = threading.Thread(target=client.ping)
worker.start(), worker.join()
reader, writer = os.pipe()
for _ in range(3):
    if not (child := os.fork()):
        os.read(reader, 1)
        os._exit(client.incr("a"))
    children.append(child)
os.write(writer, b"...")
print(counts, sorted(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) for child in children))
while len(sys._current_frames()) > 2:  # only a thread for the work of those that have relayed stays
    time.sleep(0.01)
"""
    said = subprocess.check_output([sys.executable, "-c", code], text=True, timeout=120)
    assert said == "[1, 1, 1] [1, 2, 3]\n"


def test_the_wait_for_a_thread_ends_even_if_its_id_stays_in_use(monkeypatch):
    asked = []
    monkeypatch.setattr(unpatched, "_EXIT_POLLS", 3)
    monkeypatch.setattr(unpatched.system_calls, "access", lambda task, _: asked.append(task) or True)
    tasks = []
    unpatched.start_thread(lambda: tasks.append(f"/proc/self/task/{threading.get_native_id()}"))()
    assert asked.count(tasks[0]) == 3


def test_a_patched_process_id_is_no_fork(client):
    with mock.patch("os.getpid", return_value=1):
        inside = shardkv.client()
        assert client.incr("b") == inside.incr("b") == 1
        assert in_fork(lambda: client.server.client().incr("b") == inside.server.client().incr("b") == 2)
    assert client.incr("b") == inside.incr("b") == 3
