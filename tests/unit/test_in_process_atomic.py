"""Neither a finalizer nor a signal handler enters or interrupts a request to an engine in this process."""

import ctypes
import faulthandler
import gc
import itertools
import signal
import sys
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
import redis
from shardkv_testing import atomic, engine_host

import shardkv
from tests.support.forks import in_fork

#: The fixture ``midway`` acts when a script logs.
LOG = "redis.log(redis.LOG_WARNING, 'midway')"
TWO_WRITES = f"redis.call('SET', 'first', 1) {LOG} redis.call('SET', 'second', 2)"


class Alarm(Exception):
    pass


def ring(*_):
    raise Alarm


@pytest.fixture(params=["python", "compiled"])
def server(request, monkeypatch):
    if request.param == "compiled":
        monkeypatch.setattr(engine_host, "FAST_PATH_AFTER", 0)
    return shardkv.InProcess(enable_debug_command="yes")


@pytest.fixture
def midway(server):
    """Sets what happens in the middle of a script."""

    def set_action(action):
        server._host.log = SimpleNamespace(append=lambda line: "midway" in line and action())

    return set_action


@pytest.fixture
def handle(midway, monkeypatch):
    """Sets the handler of a signal, which comes in the middle of a script. It waits for ``seconds`` at most."""
    usual = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGUSR1)}

    def set_handler(handler, number=signal.SIGUSR1, seconds=600):
        monkeypatch.setattr(atomic, "INTERRUPT_SECONDS" if number == signal.SIGINT else "SIGNAL_SECONDS", seconds)
        signal.signal(number, handler)
        midway(lambda: signal.raise_signal(number))

    yield set_handler
    for number, handler in usual.items():
        signal.signal(number, handler)


@pytest.fixture
def eager_collector():
    usual = gc.get_threshold()
    gc.set_threshold(1)
    yield
    gc.set_threshold(*usual)


@pytest.mark.usefixtures("eager_collector")
def test_a_finalizer_runs_after_the_request(server, midway):
    app, other, seen = server.client(), server.client(db=1), []

    class Owner:
        def __init__(self):
            self.cycle = self
            weakref.finalize(self, lambda: seen.append((other.delete("scratch"), server.client().dbsize())))

    def make_garbage():
        Owner()
        return [[] for _ in range(10_000)]

    midway(make_garbage)
    app.eval(TWO_WRITES, 0)
    gc.collect()
    assert seen == [(0, 2)]
    assert other.dbsize() == 0
    assert gc.get_threshold()[0] == 1


def test_the_collector_rests_until_the_last_engine_is_done(server, midway):
    usual, seen = gc.get_threshold(), []
    with ThreadPoolExecutor() as threads:
        midway(lambda: seen.append((threads.submit(shardkv.client().ping).result(), gc.get_threshold()[0])))
        server.client().eval(LOG, 0)
    assert seen == [(True, 0)]
    assert gc.get_threshold() == usual


def test_a_signal_handler_runs_after_the_request(server, handle):
    seen = []
    handle(lambda *_: seen.append(server.client().mget("first", "second")))
    server.client().eval(TWO_WRITES, 0)
    assert seen == [[b"1", b"2"]]


def test_a_signal_waits_even_if_another_thread_receives_it(server, handle, midway):
    seen = []
    handle(lambda *_: seen.append(server.client().dbsize()))
    with ThreadPoolExecutor() as threads:
        midway(lambda: threads.submit(signal.raise_signal, signal.SIGUSR1).result())
        server.client().eval(TWO_WRITES, 0)
    assert seen == [2]


@pytest.mark.parametrize(
    ("number", "handler", "error"),
    [(signal.SIGUSR1, ring, Alarm), (signal.SIGINT, signal.default_int_handler, KeyboardInterrupt)],
)
@pytest.mark.parametrize("endless", [False, True])
def test_the_caller_gets_the_exception_of_a_handler(server, handle, number, handler, error, endless):
    client = server.client()
    handle(handler, number, 0.05 if endless else 600)
    loop = f"{LOG} while true do pcall(redis.call, 'INCR', 'turns') end"
    with pytest.raises(error):
        client.eval(loop if endless else TWO_WRITES, 0)
    assert client.eval("return redis.call('EXISTS', 'second')", 0) == (not endless)
    assert signal.getsignal(number) is handler


def test_a_handler_that_is_overdue_cannot_enter_the_request(server, handle):
    client, other, errors = server.client(), server.client(), []

    def handler(*_):
        with pytest.raises(redis.ConnectionError, match="busy with another request") as refusal:
            other.set("intruder", 1)
        errors.append(refusal)
        raise Alarm

    other.ping()
    handle(handler, seconds=0.01)
    with pytest.raises(Alarm):
        client.eval(f"{LOG} while true do end", 0)
    assert len(errors) == 1
    assert other.keys() == []


def test_an_overdue_signal_also_ends_a_request_that_is_no_script(server, handle):
    client = server.client()
    handle(ring, seconds=0.05)
    with pytest.raises(Alarm):
        client.pipeline(transaction=False).eval(LOG, 0).execute_command("DEBUG", "SLEEP", 3600).execute()
    assert client.ping()


def test_an_overdue_signal_ends_the_wait_for_another_thread(server, handle, midway):
    client, inside, done = server.client(), threading.Event(), threading.Event()
    client.ping()
    handle(ring, seconds=0.01)

    def hold_the_engine():
        usual = signal.getsignal(signal.SIGUSR1)
        inside.set()
        while signal.getsignal(signal.SIGUSR1) is usual:  # until the main thread waits for its turn
            done.wait(0.001)
        signal.raise_signal(signal.SIGUSR1)
        done.wait()

    midway(hold_the_engine)
    sock = client.connection_pool.get_connection()._sock
    with ThreadPoolExecutor() as threads:
        script = threads.submit(server.client().eval, f"{LOG} return 1", 0)
        inside.wait()
        try:
            with pytest.raises(Alarm):
                sock.sendall(b"SET a 1\r\n")
        finally:
            done.set()
    assert (script.result(), client.keys()) == (1, [])


def test_a_handler_of_a_c_library_stays_in_place(server, handle, tmp_path):
    handle(lambda *_: None)
    with (tmp_path / "stacks").open("w") as file:
        faulthandler.register(signal.SIGUSR1, file, all_threads=False)
        try:
            server.client().ping()
            signal.raise_signal(signal.SIGUSR1)
        finally:
            faulthandler.unregister(signal.SIGUSR1)
    assert "most recent call first" in (tmp_path / "stacks").read_text()


@pytest.mark.filterwarnings("ignore:.*multi-threaded:DeprecationWarning")
def test_a_fork_during_a_request_has_its_collector_and_its_handlers(server, handle, midway):
    usual, seen = gc.get_threshold(), []
    handle(ring)

    def is_as_usual():
        return gc.get_threshold() == usual and signal.getsignal(signal.SIGUSR1) is ring

    with ThreadPoolExecutor() as threads:
        midway(lambda: seen.append(threads.submit(in_fork, is_as_usual).result()))
        server.client().eval(LOG, 0)
    assert seen == [True]


def test_an_exception_at_any_step_around_a_request_leaves_everything_as_it_was(server, handle):
    client, usual, on_interrupt = server.client(), gc.get_threshold(), signal.getsignal(signal.SIGINT)
    client.ping()
    sock = client.connection_pool.get_connection()._sock
    handle(ring)

    def signal_at(step):
        calls = itertools.count()

        def count(frame, event, argument):
            if event in ("call", "c_return") and frame.f_code.co_filename == atomic.__file__ and next(calls) == step:
                sys.setprofile(None)
                signal.raise_signal(signal.SIGUSR1)

        sys.setprofile(count)
        try:
            sock.sendall(b"INCR a\r\nINCR b\r\n")
        except Alarm:
            return True
        finally:
            sys.setprofile(None)
        return False

    for step in itertools.takewhile(signal_at, itertools.count()):
        assert (signal.getsignal(signal.SIGUSR1), gc.get_threshold()) == (ring, usual), step
        assert signal.getsignal(signal.SIGINT) is on_interrupt, step
        assert client.get("a") == client.get("b"), step
    assert int(client.get("a")) > 1


def test_an_exception_from_another_thread_leaves_no_turn_taken():
    """It arrives when the waiting thread gets the lock, as rq's time limit does."""
    turns, raised = atomic.Turns(lambda: False), []
    lock = turns._lock

    def acquire(*arguments):
        lock.acquire(*arguments)
        raise Alarm

    turns._lock = SimpleNamespace(acquire=acquire, release=lock.release)
    threshold = gc.get_threshold()
    with pytest.raises(Alarm):
        turns.run(raised.append, "never")
    turns._lock = lock
    with ThreadPoolExecutor(1) as other:
        assert other.submit(lock.acquire, False).result()
    assert (raised, gc.get_threshold()) == ([], threshold)


def test_a_thread_that_waits_for_its_turn_lets_the_collector_run():
    turns, thresholds, answers = atomic.Turns(lambda: False), [], iter([False, False, True])

    def acquire(blocking, *_):
        thresholds.append((blocking, bool(gc.get_threshold()[0])))
        return next(answers)

    turns._lock = SimpleNamespace(acquire=acquire, release=lambda: None)
    turns.run(int)
    assert thresholds == [(False, False), (True, True), (False, False)]


@pytest.mark.parametrize("error", [Alarm, KeyboardInterrupt])
def test_a_time_limit_of_a_worker_thread_comes_after_its_request(server, midway, error):
    def job():
        worker = ctypes.c_ulong(threading.get_ident())
        midway(lambda: ctypes.pythonapi.PyThreadState_SetAsyncExc(worker, ctypes.py_object(error)))
        with pytest.raises(error):
            server.client().eval(TWO_WRITES, 0)
        return server.client().mget("first", "second")

    with ThreadPoolExecutor(1) as threads:
        assert threads.submit(job).result() == [b"1", b"2"]


def test_a_worker_thread_gets_the_errors_of_its_work_and_cannot_enter_it_again():
    turns = atomic.Turns(lambda: False)
    with ThreadPoolExecutor(1) as threads:
        with pytest.raises(OSError, match="busy with another request"):
            threads.submit(turns.run, turns.run, int).result()
        assert threads.submit(turns.run, lambda: turns.inside).result()
