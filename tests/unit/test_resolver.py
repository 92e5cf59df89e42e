"""Which answer each way of asking the resolver gets, and what a dial raises."""

import socket
import threading
from queue import SimpleQueue

import pytest
import trio
from shardkv_node.cluster.dialling import dial
from shardkv_node.process import resolver as module
from shardkv_node.process.resolver import CURRENT_SECONDS, Resolver

OLD, NEW = ("::1", "127.0.0.1"), ("127.0.0.2",)


class Names:
    """A resolver whose lookups wait for what the test puts into ``answers``. It has looked up ``kv`` a while ago."""

    def __init__(self):
        self.answers, self.now, self.lookups = SimpleQueue(), 0.0, 0
        self.resolver = Resolver(self._ask, lambda: self.now)
        self.answers.put(OLD)
        assert self.resolver.look_up_blocking("kv", 30) == OLD
        self.now += CURRENT_SECONDS

    def _ask(self, name):
        self.lookups += 1
        if isinstance(answer := self.answers.get(timeout=30), Exception):
            raise answer
        return answer


def test_only_a_peer_gets_the_last_good_addresses_while_the_name_server_is_silent():
    names = Names()
    assert [trio.run(names.resolver.look_up_peer, "kv") for _ in range(2)] == [OLD, OLD]
    with pytest.raises(TimeoutError):
        names.resolver.look_up_blocking("kv", 0.01)
    names.answers.put(NEW)
    assert trio.run(names.resolver.look_up, "kv") == trio.run(names.resolver.look_up_peer, "kv") == NEW
    assert names.lookups == 2


@pytest.mark.parametrize("code", [socket.EAI_AGAIN, socket.EAI_NONAME, socket.EAI_FAIL])
def test_no_failed_lookup_ends_the_addresses_of_a_peer(code):
    names = Names()
    names.resolver.note_reached("kv", OLD[1])
    for _ in range(3):
        names.answers.put(socket.gaierror(code, "no answer"))
        with pytest.raises(socket.gaierror):
            trio.run(names.resolver.look_up, "kv")
    names.answers.put(socket.gaierror(code, "no answer"))
    assert trio.run(names.resolver.look_up_peer, "kv") == OLD
    assert [names.resolver.reached(host) for host in ("kv", "other", "::1")] == [OLD[1], "", "::1"]


def test_a_lookup_fails_without_a_thread_and_works_again_afterwards(monkeypatch):
    def refuse(thread):
        raise RuntimeError("can't start new thread")

    names = Names()
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", refuse)
        for _ in range(2 * module.MOST_THREADS):
            with pytest.raises(OSError, match="no thread can start"):
                names.resolver.look_up_blocking("kv", 1)
        assert trio.run(names.resolver.look_up_peer, "kv") == OLD
    names.answers.put(NEW)
    assert trio.run(names.resolver.look_up, "kv") == NEW


def test_lookups_beyond_the_limit_fail_until_one_has_ended(monkeypatch):
    monkeypatch.setattr(module, "MOST_THREADS", 2)
    names = Names()
    for name in ("a", "b"):
        with pytest.raises(TimeoutError):
            names.resolver.look_up_blocking(name, 0)
    with pytest.raises(OSError, match="too many names"):
        names.resolver.look_up_blocking("c", 30)
    for _ in range(3):
        names.answers.put(NEW)
    assert [names.resolver.look_up_blocking(name, 30) for name in "abc"] == [NEW] * 3


@pytest.mark.parametrize(
    ("source", "host", "port"),
    [(None, "", 1), (None, "a..b", 1), (None, "\udcff", 1), (None, "127.0.0.1", 65536), ("::1", "127.0.0.1", 1)],
)
def test_a_dial_raises_only_oserror(source, host, port):
    with pytest.raises(OSError, match=r"not a valid address|failed"):
        trio.run(dial, source, host, port)
