"""Small requests do a bounded amount of work before other clients are served."""

from collections import Counter
from random import Random

import pytest

from shardkv.values.streams import StreamValue
from tests.support.engine_client import EngineClient, decode, plain, refused


def in_slices(kv: EngineClient, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let commands pause at every chance, as on a slow node."""
    kv.engine.keys.services.scheduler = lambda: None
    monkeypatch.setattr("shardkv.state.modules.stepped_command.SLICE_SECONDS", 0)


def finished(kv: EngineClient) -> object:
    while kv.session.blocked is not None:
        kv.wait(1)
    return plain(decode(kv.taken()))


@pytest.mark.parametrize(
    ("words", "found"),
    [("0 + RE a.{0,200}z", [1, 3]), ("+ 0 RE a.{0,200}z RE ^b AND", [3]), ("- + GLOB *z MATCH c LIMIT 2", [1, 2])],
)
def test_argrep_pauses_and_sees_the_array_as_it_was(
    kv: EngineClient, other: EngineClient, monkeypatch: pytest.MonkeyPatch, words: str, found: list[int]
) -> None:
    kv("ARINSERT", "log", "a" * 70_000, "a" * 5000 + "z", "c", "b" + "a" * 5000 + "z")
    in_slices(kv, monkeypatch)
    assert kv.raw("ARGREP", "log", *words.split()) == b""
    if "AND" not in words:  # there the first pause comes before the array is read
        other("ARDELRANGE", "log", 0, 2)
    assert finished(kv) == found


@pytest.mark.parametrize("resp3", [False, True])
@pytest.mark.parametrize(
    ("setup", "words", "rows"),
    [
        ("SADD k a b", "SRANDMEMBER k N", {"a", "b"}),
        ("HSET k a 1 b 2", "HRANDFIELD k N", {"a", "b"}),
        ("HSET k a 1 b 2", "HRANDFIELD k N WITHVALUES", {("a", "1"), ("b", "2")}),
        ("ZADD k 1 a 2 b", "ZRANDMEMBER k N WITHSCORES", {("a", "1"), ("b", "2")}),
        ("VADD k VALUES 1 1 a", "VRANDMEMBER k N", {"a"}),
    ],
)
def test_random_member_commands_reply_in_slices_up_to_a_limit(
    kv: EngineClient, monkeypatch: pytest.MonkeyPatch, setup: str, words: str, rows: set[object], resp3: bool
) -> None:
    kv.raw("HELLO", 2 + resp3)
    kv(*setup.split())
    with refused("ERR value is out of range: the reply would be larger than proto-max-bulk-len"):
        kv(*words.replace(" N", f" {-(2**31)}").split())
    request = words.replace(" N", " -5000").split()
    assert kv("EVAL", "return #redis.call(unpack(ARGV))", 0, *request) == (10_000 if "WITH" in words else 5000)
    in_slices(kv, monkeypatch)
    assert kv.raw(*request) == b""
    reply = finished(kv)
    if "WITH" in words:
        pairs = reply if resp3 else zip(reply[::2], reply[1::2], strict=True)
        reply = [(name, str(int(value))) for name, value in pairs]
    assert (len(reply), set(reply)) == (5000, rows)
    assert min(Counter(reply).values()) > 2000


def test_long_filters_and_patterns_are_refused(kv: EngineClient) -> None:
    kv("VADD", "v", "VALUES", 1, 1, "a", "SETATTR", '{"n":4999}')
    assert kv("VSIM", "v", "ELE", "a", "FILTER", f".n in {list(range(5000))}") == ["a"]
    with refused("ERR a FILTER expression may have at most 10000 terms; use 'in' with a list"):
        kv("VSIM", "v", "ELE", "a", "FILTER", "1+" * 5000 + "1")
    with refused("ERR the lists of a FILTER expression may have at most 100000 items"):
        kv("VSIM", "v", "ELE", "a", "FILTER", f".n in {[1] * 200_000}")
    assert kv("CONFIG", "GET", "*?" * 100 + "!") == []
    with refused("ERR the patterns for option names may have at most 1024 characters in all"):
        kv("CONFIG", "GET", "*" * 1000, "?" * 25)


def test_xreadgroup_claim_of_one_entry_looks_up_few_entries(kv: EngineClient, monkeypatch: pytest.MonkeyPatch) -> None:
    kv.pipeline(*(["XADD", "s", f"{id}-1", "f", "v"] for id in range(1, 500)), ["XGROUP", "CREATE", "s", "g", 0])
    kv("XREADGROUP", "GROUP", "g", "dead", "STREAMS", "s", ">")
    kv.wait(10)
    claim = ["XREADGROUP", "GROUP", "g", "successor", "COUNT", 1, "CLAIM", 5, "STREAMS", "s", ">"]
    kv(*claim)
    index, looked_up, look_up = kv.db.get(b"s").groups[b"g"].by_time, [], StreamValue.look_up
    monkeypatch.setattr(StreamValue, "look_up", lambda held, ids: looked_up.extend(ids) or look_up(held, ids))
    assert [kv(*claim)[0][1][0][0] for _ in range(50)] == [f"{id}-1" for id in range(2, 52)]
    assert len(looked_up) == 50
    assert kv.db.get(b"s").groups[b"g"].by_time is index


def parsed(id: str) -> int:
    milliseconds, sequence = map(int, id.split("-"))
    return milliseconds << 64 | sequence


def test_xreadgroup_claim_follows_every_change_of_the_delivery_times(kv: EngineClient, seed: int) -> None:
    rng, ids = Random(seed), ["1-1"]
    kv("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
    forms = ["XADD s * f v", "XREADGROUP GROUP g a COUNT 2 STREAMS s >"] * 3
    forms += ["XACK s g <id>", "XDEL s <id>", "XNACK s g FAIL IDS 1 <id>", "XGROUP SETID s g <id>"]
    forms += ["XCLAIM s g b 0 <id>", "XCLAIM s g b 0 <id> IDLE 40 FORCE", "XAUTOCLAIM s g c 0 <id> COUNT 1"]
    forms += ["XREADGROUP GROUP g a COUNT 2 STREAMS s 0"]
    for _ in range(600):
        form = rng.choice(forms)
        reply = kv(*form.replace("<id>", rng.choice(ids)).split())
        ids += [reply] if form.startswith("XADD") else []
        kv.wait(rng.randrange(3))
        if rng.random() < 0.3:
            least, held = rng.choice((0, 5, 30)), kv.db.get(b"s")
            group = held.groups[b"g"]
            idle = sorted((entry.time, id) for id, entry in group.pending.items() if kv.now - entry.time >= least)
            order = [id for id in dict.fromkeys([*group.released, *(id for _, id in idle)]) if held.look_up([id])]
            new = [id for id in sorted(held.look_up([parsed(id) for id in ids])) if id > group.last_id]
            found = kv("XREADGROUP", "GROUP", "g", "d", "COUNT", 3, "CLAIM", least, "STREAMS", "s", ">")
            assert [parsed(entry[0]) for entry in (found[0][1] if found else [])] == (order + new)[:3]


def test_a_busy_script_answers_other_clients_at_intervals_and_not_at_each_call(kv: EngineClient) -> None:
    turns = []
    kv.world.meanwhile = lambda: turns.append(kv.other().raw("PING"))
    kv("CONFIG", "SET", "busy-reply-threshold", 1)
    kv("EVAL", "for number = 1, 100000 do redis.call('OBJECT', 'ENCODING', 'k') end", 0)
    assert turns[0].startswith(b"-BUSY")
    assert len(turns) < 20_000


@pytest.mark.parametrize("option", ["TRUTH", "NOTHREAD"])
def test_vsim_with_a_long_filter_pauses_and_gives_the_same_result(
    kv: EngineClient, other: EngineClient, monkeypatch: pytest.MonkeyPatch, option: str
) -> None:
    kv.pipeline(
        *(["VADD", "v", "VALUES", 2, n, 300, n, "NOQUANT", "EF", 16, "SETATTR", f'{{"n":{n}}}'] for n in range(600))
    )
    wanted = range(0, 600, 20)
    request = ["VSIM", "v", "VALUES", 2, 1, 1, "COUNT", 20, option, "FILTER"]
    in_slices(kv, monkeypatch)
    assert kv.raw(*request, " or ".join(f".n == {n}" for n in wanted)) == b""
    other("VREM", "v", 300)
    found = finished(kv)
    assert len(found) == 20
    assert found == kv(*request, f".n in {list(wanted)}")


def test_a_repeated_name_in_command_info_gets_the_same_entry(kv):
    [entry] = kv("COMMAND", "INFO", "get")
    assert kv("COMMAND", "INFO", "get", "nothing", "get") == [entry, None, entry]
