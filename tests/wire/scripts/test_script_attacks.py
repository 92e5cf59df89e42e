"""Malicious scripts: the node stays responsive, its memory is bounded, and later scripts are unaffected."""

import time
from collections.abc import Iterator
from itertools import product

import pytest

from tests.support.processes import Node, wait_for
from tests.support.script_attacks import BOMBS, ESCAPES, FINGERPRINT
from tests.support.wire import Client
from tests.support.wire_replies import Refusal

pytestmark = pytest.mark.wire

LIMIT_SECONDS = 0.05
MEMORY_LIMIT = 48 * 1024 * 1024
#: What the node may hold beside Lua's memory, twice: replies in flight, and what the allocator keeps.
RESIDENT_MAX = 600 * 1024 * 1024
#: The fast path starts a cached script, Python a new one.
CACHED = pytest.mark.parametrize("cached", [False, True], ids=["new", "cached"])


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with Node(
        busy_reply_threshold=int(LIMIT_SECONDS * 1000), lua_memory_limit=MEMORY_LIMIT, enable_debug_command="yes"
    ) as node:
        yield node


@pytest.fixture(scope="module")
def before(node: Node) -> object:
    """The script environment before any attack."""
    with node.client() as client:
        for at in range(0, 200_000, 10_000):
            client.must("RPUSH", "attacks:list", *range(at, at + 10_000))
        client.must("SET", "attacks:string", "x" * 1_000_000)
        return client.must("EVAL", FINGERPRINT, 0)


def still_answers(client: Client) -> None:
    """Another client gets PONG or BUSY."""
    reply = client("PING")
    assert reply == "PONG" or (isinstance(reply, Refusal) and reply.text.startswith("BUSY ")), reply


def ended(attacker: Client, other: Client) -> None:
    """The script has come to an end, if need be by SCRIPT KILL."""
    until = time.monotonic() + 20
    while not attacker.pending(0.02):
        assert time.monotonic() < until, "the script goes on"
        still_answers(other)
        other("SCRIPT", "KILL")


def left_nothing(node: Node, other: Client, before: object) -> None:
    assert other.must("EVAL", FINGERPRINT, 0) == before
    assert not node.ended
    wait_for(lambda: resident(node) < RESIDENT_MAX, what="the memory is given back")


def resident(node: Node) -> int:
    """Bytes of the process."""
    with open(f"/proc/{node.pid}/statm") as file:
        return int(file.read().split()[1]) * 4096


@CACHED
@pytest.mark.parametrize("name", ESCAPES)
def test_no_escape_succeeds(node: Node, before: object, name: str, cached: bool) -> None:
    with node.client() as attacker, node.client() as other:
        if cached:
            attacker("SCRIPT", "LOAD", ESCAPES[name])
        reply = attacker("EVAL", ESCAPES[name], 1, "key")
        assert reply not in (b"escaped", "escaped"), name
        left_nothing(node, other, before)


#: Uses up Lua's memory to the last byte, and then calls ``last``.
FILLED = """
    local kept
    local long = string.rep('x', 400000)
    local function fill() while true do kept = {kept} end end
    local function top_up() while true do local last = kept kept = function() return last end end end
    local function last() %s end
    pcall(fill) pcall(top_up) pcall(last) last()"""
#: What is left at the end depends on the limit.
LIMITS = range(2**21, 2**21 + 96, 16)
CALLS_OF_PYTHON = """
    redis.sha1hex('a'); redis.call('nothing'); redis.pcall('get'); redis.acl_check_cmd('nothing'); redis.log(99, 'x');
    redis.setresp(7); redis.set_repl(99); redis.status_reply('x'); redis.error_reply('x'); redis.error_reply(long);
    loadstring('return pcall(type, 1)')()"""


def test_a_script_that_has_left_no_byte_of_memory_can_be_killed() -> None:
    with Node(busy_reply_threshold=200) as node, node.client(timeout=60) as attacker, node.client() as other:
        for limit in LIMITS:
            other.must("CONFIG", "SET", "lua-memory-limit", limit)
            attacker.send("EVAL", FILLED % "while true do end", 0)
            ended(attacker, other)
            assert isinstance(attacker.reply(), Refusal)
            other.must("SCRIPT", "FLUSH")
        assert other.must("EVAL", "return 1", 0) == 1


def test_a_script_that_has_left_no_byte_of_memory_gets_an_error_from_the_api() -> None:
    with Node() as node, node.client() as client:
        for call, limit in product(CALLS_OF_PYTHON.split(";"), LIMITS):
            client.must("CONFIG", "SET", "lua-memory-limit", limit)
            assert "not enough memory" in client("EVAL", FILLED % call, 0).text, (call, limit)
            client.must("SCRIPT", "FLUSH")
        assert client.must("EVAL", "return 1", 0) == 1


@CACHED
@pytest.mark.parametrize("name", BOMBS)
def test_no_bomb_does_harm(node: Node, before: object, name: str, cached: bool) -> None:
    with node.client(timeout=60) as attacker, node.client() as other:
        if cached:
            attacker("SCRIPT", "LOAD", BOMBS[name])
        attacker.send("EVAL", BOMBS[name], 1, "key")
        still_answers(other)
        ended(attacker, other)
        left_nothing(node, other, before)
