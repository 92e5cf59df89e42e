"""The proxy's plans with scripted replies: which requests go where, and how replies are merged."""

from collections.abc import Callable
from random import Random

import pytest

from shardkv.cluster.proxy.division import divide, divided
from shardkv.cluster.proxy.pipelines import Piped, pipeline
from shardkv.cluster.proxy.plans import by_body, count_all, keys, random_key
from shardkv.cluster.proxy.remote_requests import Pause, Plan, RemoteRequest, Verdict, enclose, judge, node_named
from shardkv.cluster.proxy.scan import scan
from shardkv.cluster.proxy.transactions import watch, watched_transaction
from shardkv.cluster.proxy.waiting import Timeout, at_the_owner, first_of
from shardkv.cluster.topology.nodes import Node, bitmap_of_range
from shardkv.cluster.topology.view import ClusterView
from shardkv.commands import TABLE
from shardkv.keyspace.slots import key_slot
from shardkv.resp.encoder import encode

#: Two shards: key b is in the first, a in the second.
LOW = Node("low", ip="10.0.0.1", port=7001, slots=bitmap_of_range(0, 8191))
HIGH = Node("high", ip="10.0.0.2", port=7002, hostname="high.example", slots=bitmap_of_range(8192, 16383))
VIEW = ClusterView("low", {"low": LOW, "high": HIGH}, state="ok")
A, B = key_slot(b"a"), key_slot(b"b")
MOVED = b"-MOVED 1 10.0.0.2:7002\r\n"


def view() -> ClusterView:
    return VIEW


def carry_out(plan: Plan, answer: Callable[[RemoteRequest], bytes]) -> tuple[bytes, list[list[str]]]:
    """The plan's reply, and what was asked in each step."""
    steps: list[list[str]] = []
    replies: list[bytes] | None = None
    while True:
        try:
            step = next(plan) if replies is None else plan.send(replies)
        except StopIteration as end:
            return bytes(end.value), steps
        if isinstance(step, Pause):
            steps.append([f"pause {step.seconds}"])
            replies = []
            continue
        steps.append([text_of(remote) for remote in step])
        replies = [answer(remote) for remote in step]


def text_of(remote: RemoteRequest) -> str:
    """``node or slot: its requests``."""
    where = remote.node or {A: "a", B: "b"}.get(remote.slot, str(remote.slot))
    return f"{where}: {'; '.join(b' '.join(words).decode() for words in remote.requests)}"


def answers(*replies: bytes) -> Callable[[RemoteRequest], bytes]:
    """Return these replies in order."""
    left = iter(replies)
    return lambda remote: next(left)


def array(*items: object) -> bytes:
    return encode(list(items), False)


# ---- what replies mean


@pytest.mark.parametrize(
    ("reply", "verdict"),
    [
        (b"+OK\r\n", Verdict.DONE),
        (b"-ERR no\r\n", Verdict.DONE),
        (MOVED, Verdict.ELSEWHERE),
        (b"-ASK 1 10.0.0.2:7002\r\n", Verdict.ASK),
        (b"-TRYAGAIN Multiple keys request during rehashing of slot\r\n", Verdict.LATER),
        (b"-CLUSTERDOWN The cluster is down\r\n", Verdict.LATER),
        (b"-TRYAGAIN says a script that has written\r\n", Verdict.DONE),
        (b"-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n", Verdict.DONE),
    ],
)
def test_a_refusal_is_distinguished_from_a_result(reply: bytes, verdict: Verdict) -> None:
    assert judge(RemoteRequest(((b"GET", b"a"),), A), [reply]) == (verdict, reply)


def test_one_redirected_request_redirects_the_whole_transaction() -> None:
    remote = RemoteRequest(((b"MULTI",), (b"GET", b"a"), (b"EXEC",)), A)
    assert judge(remote, [b"+OK\r\n", MOVED, b"-EXECABORT discarded\r\n"]) == (Verdict.ELSEWHERE, MOVED)


def test_what_a_certain_node_refuses_is_the_plans_to_judge() -> None:
    assert judge(RemoteRequest(((b"WATCH", b"a"),), node="low"), [MOVED]) == (Verdict.DONE, MOVED)


@pytest.mark.parametrize(
    ("place", "named"),
    [("10.0.0.2:7002", HIGH), ("high.example:7002", HIGH), (":7001", LOW), ("?:7002", HIGH), ("10.0.0.9:1", None)],
)
def test_the_node_that_a_redirection_names(place: str, named: Node | None) -> None:
    assert node_named(VIEW, f"-MOVED 1 {place}\r\n".encode(), "low") == named


# ---- several keys


def test_values_come_in_the_order_of_their_keys() -> None:
    division = divide(TABLE["mget"], [b"MGET", b"a", b"b", b"{a}x"])
    reply, steps = carry_out(divided(division, repeatable=True), answers(array(b"1", None), array(b"2")))
    assert reply == array(b"1", b"2", None)
    assert steps == [["a: MGET a {a}x", "b: MGET b"]]


def test_counts_are_added_and_any_error_becomes_the_reply() -> None:
    division = divide(TABLE["del"], [b"DEL", b"a", b"b"])
    assert carry_out(divided(division, repeatable=False), answers(b":1\r\n", b":1\r\n"))[0] == b":2\r\n"
    assert carry_out(divided(division, repeatable=False), answers(b":1\r\n", b"-ERR no\r\n"))[0] == b"-ERR no\r\n"


def test_one_slot_of_each_shard_is_asked_for_all_keys() -> None:
    assert carry_out(count_all([b"DBSIZE"], view), answers(b":2\r\n", b":3\r\n")) == (
        b":5\r\n",
        [["0: DBSIZE", "8192: DBSIZE"]],
    )
    both = carry_out(keys([b"KEYS", b"*"], view), answers(array(b"x", b"moving"), array(b"moving", b"y")))
    assert both[0] == array(b"x", b"moving", b"y")


@pytest.mark.parametrize("first", [b"*2\r\n*1\r\n:0\r\n-NOSCRIPT\r\n", b"-NOPERM\r\n"])
def test_a_script_that_the_owner_has_not_is_sent_there(first: bytes) -> None:
    body = "return 1" + ";" * 3000
    reply, steps = carry_out(by_body([b"EVALSHA", b"f00", b"1", b"a"], A, body.encode()), answers(first, array(1)))
    assert reply == b":1\r\n"
    assert steps == [["a: MULTI; SCRIPT EXISTS f00; EVALSHA f00 1 a; EXEC"], [f"a: MULTI; EVAL {body} 1 a; EXEC"]]


def test_enclosed_requests_have_their_replies_or_the_reason_why_none_has_run() -> None:
    remote, ok, queued = enclose([[b"INCR", b"a"]] * 2, A), b"+OK\r\n", b"+QUEUED\r\n"
    assert judge(remote, [ok, queued, b"-OOM\r\n", b"-EXECABORT\r\n"]) == (Verdict.DONE, b"-OOM\r\n")
    assert judge(remote, [b"-NOPERM\r\n", b":1\r\n", b":2\r\n", b"-NOPERM\r\n"]) == (Verdict.DONE, array(1, 2))
    assert judge(remote, [ok, MOVED, MOVED, b"-EXECABORT\r\n"]) == (Verdict.ELSEWHERE, MOVED)


# ---- pipelines


def test_requests_for_one_slot_go_together_and_in_order() -> None:
    groups = {
        A: [Piped(0, [b"SET", b"a", b"1"], False), Piped(3, [b"GET", b"a"], True)],
        B: [Piped(2, [b"GET", b"b"], True)],
    }
    replies = [b"", b"+PONG\r\n", b"", b""]
    reply, steps = carry_out(pipeline(groups, replies), answers(array(b"x", b"1"), b"$-1\r\n"))
    assert reply == b"$1\r\nx\r\n+PONG\r\n$-1\r\n$1\r\n1\r\n"
    assert steps == [["a: MULTI; SET a 1; GET a; EXEC", "b: GET b"]]


def test_what_the_owner_does_not_take_together_goes_one_by_one() -> None:
    groups = {A: [Piped(0, [b"SET", b"a", b"1"], False), Piped(1, [b"GET", b"a"], True)]}
    reply, steps = carry_out(
        pipeline(groups, [b"", b""]), answers(b"-EXECABORT discarded\r\n", b"-OOM no room\r\n", b"$-1\r\n")
    )
    assert reply == b"-OOM no room\r\n$-1\r\n"
    assert steps[1:] == [["a: SET a 1"], ["a: GET a"]]


def test_a_random_key_is_rather_one_of_the_larger_shard() -> None:
    """The low shard has 9 keys, the high one has 1; then all of the low one have expired."""

    def ask(remote: RemoteRequest) -> bytes:
        if remote.requests[0] == (b"DBSIZE",):
            return b":9\r\n" if remote.slot == 0 else b":1\r\n"
        return b"$3\r\nlow\r\n" if remote.slot == 0 else b"$4\r\nhigh\r\n"

    dice = Random(1)
    found = [carry_out(random_key([b"RANDOMKEY"], view, dice), ask)[0] for _ in range(1000)]
    assert 850 < found.count(b"$3\r\nlow\r\n") < 950

    def expired(remote: RemoteRequest) -> bytes:
        reply = ask(remote)
        return b"$-1\r\n" if reply.endswith(b"low\r\n") else reply

    assert carry_out(random_key([b"RANDOMKEY"], view, dice), expired)[0] == b"$4\r\nhigh\r\n"
    empty = answers(b":0\r\n", b":0\r\n", b"$-1\r\n")
    assert carry_out(random_key([b"RANDOMKEY"], view, dice), empty)[0] == b"$-1\r\n"


# ---- SCAN


def test_a_walk_goes_on_at_the_next_shard_until_it_has_enough() -> None:
    steps_of = scan([b"SCAN", b"0"], view, cursor=0, pattern=None, count=3, kind=None)
    there = array(b"0-{%b}-0" % b"a", [b"x", b"y"])
    reply, steps = carry_out(steps_of, answers(there, array(b"shardkv-{a}-5", [b"z"])))
    assert reply == array(b"%d" % (5 << 14 | A), [b"x", b"y", b"z"])
    assert [len(step) for step in steps] == [1, 1]
    assert steps[1][0].endswith("COUNT 1")


def test_a_step_ends_after_as_many_keys_where_none_of_them_fits() -> None:
    plan = scan([b"SCAN", b"0"], view, cursor=0, pattern=b"rare", count=10, kind=None)
    reply, steps = carry_out(plan, answers(array(b"0-{%b}-0" % b"b", [])))
    assert reply == array(b"%d" % B, [])
    assert len(steps) == 1


def test_of_a_slot_that_moves_by_keys_both_sides_are_asked_the_giver_first() -> None:
    plan = scan([b"SCAN"], view, cursor=B, pattern=b"k*", count=10, kind=None)
    ask = b"-ASK %d 10.0.0.2:7002\r\n" % B
    reply, steps = carry_out(plan, answers(ask, array(b"k1", b"k2", b"x"), array(b"k2", b"k3"), array(b"0", [])))
    assert reply == array(b"0", [b"k1", b"k2", b"k3"])
    assert [step[0].split(" 2")[0] for step in steps[1:3]] == [
        f"{node}: CLUSTER GETKEYSINSLOT {B}" for node in ("low", "high")
    ]


# ---- waiting


def test_a_wait_goes_on_at_the_next_owner_with_the_time_that_is_left() -> None:
    now = [0.0]
    timeout = Timeout("blpop", [b"BLPOP", b"a", b"10"], lambda: now[0])

    def answer(remote: RemoteRequest) -> bytes:
        now[0] += 4
        return MOVED if now[0] < 8 else b"*-1\r\n"

    reply, steps = carry_out(at_the_owner(timeout, A, view, b"*-1\r\n", repeatable=False), answer)
    assert reply == b"*-1\r\n"
    assert steps == [["high: BLPOP a 10.000"], ["pause 0.02"], ["high: BLPOP a 6.000"]]


def test_the_first_key_that_has_something_is_taken_from() -> None:
    timeout = Timeout("blpop", [b"BLPOP", b"a", b"b", b"1"], lambda: 0.0)
    told = answers(b":0\r\n", b":0\r\n", b":1\r\n", b":1\r\n", b"$-1\r\n", b"$1\r\nx\r\n")
    reply, steps = carry_out(first_of(b"LPOP", [b"a", b"b"], timeout, b"*-1\r\n"), told)
    assert reply == array(b"b", b"x")  # another client popped a first
    assert [step[0] for step in steps] == ["a: EXISTS a", "pause 0.02", "a: EXISTS a", "a: LPOP a", "b: LPOP b"]


# ---- transactions


def test_a_watch_that_is_refused_is_tried_again() -> None:
    watched: list[str] = []
    reply, steps = carry_out(
        watch([b"a", b"b"], view, lambda node, key: watched.append(node)), answers(MOVED, b"+OK\r\n", b"+OK\r\n")
    )
    assert (reply, watched) == (b"+OK\r\n", ["low", "high"])
    assert steps == [["high: WATCH a", "low: WATCH b"], ["pause 0.02"], ["high: WATCH a"]]


def test_a_transaction_does_not_run_where_the_watch_is_void() -> None:
    requests = [[b"GET", b"a"]]
    assert carry_out(watched_transaction(requests, "high", b"*-1\r\n"), answers(MOVED))[0] == b"*-1\r\n"
    assert carry_out(watched_transaction(requests, "high", b"*-1\r\n"), answers(b""))[0] == b"*-1\r\n"
