"""A script is atomic whatever it computes. Each rule has a scenario, which fails under the rule's mutation."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from shardkv.cluster.clients.routing import served_bitmap
from shardkv.engine.cluster.transactions import coordinator, scripts
from shardkv.resp.reply_parser import parse_reply
from tests.sim import transaction_mutations as mutations
from tests.sim.transaction_world import TransactionWorld

#: The slots of the keys b and a.
B, A = 3300, 15495
TRANSFER = "redis.call('decr', KEYS[1]) redis.call('get', KEYS[1]) return redis.call('incr', ARGV[1])"


def start(world: TransactionWorld, *requests: tuple[object, ...]) -> list[Any]:
    """Send requests to the owner of b, from a new client. The result gets their replies."""
    replies: list[Any] = []
    words = [[str(word).encode() for word in request] for request in requests]
    world.connect(world.owner(B)).request(words, lambda got: replies.extend(map(parse_reply, got or ())))
    return replies


def ask(world: TransactionWorld, *requests: tuple[object, ...]) -> list[Any]:
    replies = start(world, *requests)
    world.run(60_000, lambda: replies)
    return replies


def size(world: TransactionWorld, slot: int) -> int:
    return world.owner(slot).engine.keys.databases.open(0).size


def load(world: TransactionWorld, variables: str, body: str) -> None:
    code = f"#!lua name=lib\n{variables}\nredis.register_function('f', function(keys) {body} end)"
    assert ask(world, ("FUNCTION", "LOAD", code)) == [b"lib"]


def crossing_transfers(world: TransactionWorld, declared: Callable[[str], tuple[str, ...]]) -> bool:
    """Whether they all succeed, when each is busy and so takes turns, and the script is trusted."""

    def transfer(source: str, target: str) -> tuple[object, ...]:
        keys = (f"{{b}}{source}", *declared(source))
        return "EVAL", TRANSFER + " -- random, so that it does not settle", len(keys), *keys, f"{{b}}{target}"

    ask(world, ("CONFIG", "SET", "busy-reply-threshold", 0), *[transfer("x", "y")] * 20)
    both = [start(world, *[transfer(*pair)] * 30) for pair in ("xy", "yx")]
    world.run(60_000, lambda: all(both))
    return [type(reply) for replies in both for reply in replies] == [int] * 60


def scripts_of_one_slot_do_not_deadlock(world: TransactionWorld) -> bool:
    return crossing_transfers(world, lambda source: ())


def scripts_across_shards_do_not_deadlock_in_their_home_slot(world: TransactionWorld) -> bool:
    return crossing_transfers(world, lambda source: (f"{{a}}{source}",))


def a_script_of_one_slot_is_logged_at_once(world: TransactionWorld) -> bool:
    stream, seen = world.owner(B).stream, set()
    world.after_event = lambda: seen.add(sum(words[0].lower() in (b"decr", b"incr") for words in stream))
    return ask(world, ("EVAL", TRANSFER, 1, "b", "{b}2")) == [1] and seen - {0} == {2}


def recovered(world: TransactionWorld, variables: str, value: str) -> list[bytes] | None:
    """What three calls of a function push to two shards, when the last loses its coordinator. None if they differ."""
    load(world, variables, f"local value = {value} for i = 1, 4 do redis.call('rpush', keys[i % 2 + 1], value) end")
    ask(world, *[("FCALL", "f", 2, "b", "a")] * 2)
    start(world, ("FCALL", "f", 2, "b", "a"))
    database = world.owner(A).engine.keys.databases.open(0)
    world.run(1000, lambda: len(database.get(b"a")) == 5)
    world.fail_over(0, kill=True)
    world.run(3000)
    here, there = ask(world, ("LRANGE", "b", 0, -1), ("LRANGE", "a", 0, -1))
    return here[::2] if here == there and here[::2] == here[1::2] and not world.lines else None


def a_function_with_a_counter_is_finished(world: TransactionWorld) -> bool:
    return recovered(world, "local n = 0 local function id() n = n + 1 return n end", "id()") == [b"1", b"2", b"3"]


def a_function_that_reads_the_clock_is_finished(world: TransactionWorld) -> bool:
    value = "(function() local at = os.clock() while os.clock() < at + 0.002 do end return os.clock() end)()"
    return len(set(recovered(world, "", value) or ())) == 3


def a_migration_learns_of_a_key_that_a_script_is_replacing(world: TransactionWorld) -> bool:
    source = world.owner(A)
    ask(world, ("SET", "a", 1))
    source.view = replace(source.view, migrating={A: world.owner(B).id})
    source.engine.sharding.migrating_keys.route(served_bitmap(source.view))
    code = "redis.call('del', KEYS[2]) for i = 1, 20 do redis.call('get', KEYS[2]) end redis.call('set', KEYS[2], 2)"
    start(world, ("EVAL", code, 2, "b", "a"))
    world.run(1000, lambda: not size(world, A))
    return world.ask(world.connect(source), f"CLUSTER GETKEYSINSLOT {A} 10") == [b"*1\r\n$1\r\na\r\n"]


def start_to_stray(world: TransactionWorld, *, keeps_to_slot: bool) -> list[Any]:
    """Run a script until it has written to another shard, which it has never done before. The result gets its reply.
    One that may draw random numbers does not settle."""
    code = """local n = redis.call('incr', KEYS[1] .. 'n') + #redis.call('object', 'encoding', KEYS[1] .. 'n')
        redis.call('select', 0)
        redis.call('set', KEYS[1] .. 'half', 1)
        for i = 1, 3 do pcall(redis.call, 'rpush', ARGV[1], n) redis.call('incr', KEYS[1] .. 'turns') end
        return redis.call('del', KEYS[1] .. 'half')""" + ("" if keeps_to_slot else " -- random")
    ask(world, *[("EVAL", code, 1, "{b}", "{b}list")] * 20)
    assert world.owner(B).engine.scripts.cache.by_body(code.encode()).keeps_to_slot is keeps_to_slot
    replies = start(world, ("EVAL", code, 1, "{b}", "a"))
    world.run(1000, lambda: size(world, A))
    return replies


def a_script_that_strays_is_finished_once(world: TransactionWorld, *, keeps_to_slot: bool) -> bool:
    start_to_stray(world, keeps_to_slot=keeps_to_slot)
    world.fail_over(0, kill=True)
    world.run(3000)
    found = ask(world, ("MGET", "{b}n", "{b}turns", "{b}half"), ("LRANGE", "a", 0, -1))
    return found == [[b"21", b"63", None], [b"24"] * 3]


def a_script_that_strays_is_not_seen_half_done(world: TransactionWorld, *, keeps_to_slot: bool) -> bool:
    replies = start_to_stray(world, keeps_to_slot=keeps_to_slot)
    return ask(world, ("GET", "{b}half"), ("GET", "{b}turns")) == [None, b"63"] and replies == [1]


RULES = [
    (scripts_of_one_slot_do_not_deadlock, mutations.scripts_do_not_fence_their_slot),
    (scripts_across_shards_do_not_deadlock_in_their_home_slot, mutations.keys_of_the_home_slot_need_no_script_lock),
    (a_script_of_one_slot_is_logged_at_once, mutations.local_scripts_take_turns),
    (a_function_with_a_counter_is_finished, mutations.inputs_are_not_logged),
    (a_function_that_reads_the_clock_is_finished, mutations.inputs_are_not_logged),
    (a_migration_learns_of_a_key_that_a_script_is_replacing, mutations.migrating_slots_are_listed_despite_their_locks),
]


@pytest.mark.parametrize("mutated", [False, True])
@pytest.mark.parametrize(("scenario", "mutation"), RULES, ids=[scenario.__name__ for scenario, _ in RULES])
def test_a_scenario_holds_only_with_its_rule(
    seed: int,
    scenario: Callable[[TransactionWorld], bool],
    mutation: mutations.Mutation,
    mutated: bool,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(scripts, "_SLICE_SECONDS", -1.0)  # every call takes longer than a turn
    if mutated:
        mutation(monkeypatch)
    with TransactionWorld(seed) as world:
        world.lag = lambda: 1
        assert scenario(world) != mutated


@pytest.mark.parametrize("variant", ["python", "fast_path", "mutated"])
@pytest.mark.parametrize("keeps_to_slot", [False, True], ids=["alone", "keeps_to_slot"])
@pytest.mark.parametrize(
    ("scenario", "mutation"),
    [
        (a_script_that_strays_is_finished_once, mutations.the_journal_is_not_logged),
        (a_script_that_strays_is_not_seen_half_done, mutations.keys_of_the_journal_are_not_locked),
    ],
)
def test_the_journal_becomes_the_locks_and_the_log(
    seed: int,
    scenario: Callable[..., bool],
    mutation: mutations.Mutation,
    keeps_to_slot: bool,
    variant: str,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    if variant == "mutated":
        mutation(monkeypatch)
    with TransactionWorld(seed, fast_paths=variant == "fast_path") as world:
        world.lag = lambda: 1
        assert scenario(world, keeps_to_slot=keeps_to_slot) != (variant == "mutated")


def test_a_successor_gets_tables_metatables_and_odd_values_of_a_library(seed: int) -> None:
    variables = r"""
        local seen, meta, odd = {}, {__index = function(_, key) return key end}, nil
        local same = {seen = seen}
        local function remember()
          odd = odd or setmetatable({1/0, -1/0, 1/(-1/0), 0.1, '\0\r\n"]]\255', [true] = false}, meta)
          seen[#seen + 1], seen.itself = odd[4] * 3, seen
          local exact = odd[1] == -odd[2] and 1/odd[3] < 0 and seen[1] == 0.1 * 3 and odd[true] == false
          return #same.seen.itself .. odd.missing .. tostring(exact) .. odd[5]
        end"""
    with TransactionWorld(seed) as world:
        expected = [b'%dmissingtrue\0\r\n"]]\xff' % count for count in (1, 2, 3)]
        assert recovered(world, variables, "remember()") == expected


@pytest.mark.parametrize("kept", ["function() end", "string.rep('x', 70000)", "{[{}] = 1}"])
def test_a_state_that_cannot_be_saved_lasts_only_for_functions_of_one_slot(seed: int, kept: str) -> None:
    variables = f"local n, kept = 0 local function id() n, kept = n + 1, {kept} return n end"
    with TransactionWorld(seed) as world:
        assert recovered(world, variables, "id()") == [b"1"] * 3
        ask(world, *[("FCALL", "f", 2, "{b}1", "{b}2")] * 2)
        assert ask(world, ("LRANGE", "{b}1", 0, -1)) == [[b"2", b"2", b"3", b"3"]]


def test_the_limit_of_keys_does_not_cut_a_script_of_one_slot_short(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(coordinator, "KEYS_MAX", 5)
    code = "for i = 1, 10 do redis.call('set', ARGV[1] .. i, 1) end return 10"
    with TransactionWorld(seed) as world:
        whole, refused = ask(world, ("EVAL", code, 1, "b", "{b}"), ("EVAL", code, 1, "b", "{a}"))
        assert (whole, "cannot use more than" in refused.text) == (10, True)
