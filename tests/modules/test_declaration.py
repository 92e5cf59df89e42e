"""What follows from the declaration of a command or a type."""

from typing import Any

import pytest

from shardkv.config import Config
from shardkv.module import Changes, Context, Module, Value
from shardkv.persist.rdb.payload import dump, load, sealed
from tests.support.engine_client import EngineClient, refused


def test_arguments_are_converted_and_options_come_in_any_order(kv: EngineClient) -> None:
    kv("HELLO", 3)
    assert kv.raw("sample.echo", "é", "LEFT", "loud", "MAX-COUNT", 9) == (
        b"%5\r\n$4\r\nname\r\n$2\r\n\xc3\xa9\r\n$4\r\nside\r\n~1\r\n$4\r\nleft\r\n$5\r\nshare\r\n,0.5\r\n"
        b"$5\r\ncount\r\n:9\r\n$4\r\nloud\r\n#t\r\n"
    )
    assert kv("SAMPLE.ECHO", "a", "right", "1e3", "max-count", 1, "LOUD")["share"] == 1000


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (b"a", "ERR wrong number of arguments for 'sample.echo' command"),
        (b"a up", "ERR syntax error"),
        (b"\xff left", "ERR value is not valid UTF-8"),
        (b"a left x", "ERR value is not a valid float"),
        (b"a left x y", "ERR syntax error"),
        (b"a left MAX-COUNT", "ERR syntax error"),
        (b"a left MAX-COUNT x", "ERR value is not an integer or out of range"),
        (b"a left MAX-COUNT 10", "ERR value is out of range, value must between 1 and 9"),
    ],
)
def test_bad_arguments_get_the_errors_of_redis(kv: EngineClient, words: bytes, error: str) -> None:
    with refused(error):
        kv("SAMPLE.ECHO", *words.split())


def test_flags_keys_and_docs_follow_from_the_signature(kv: EngineClient) -> None:
    push, items = kv("COMMAND", "INFO", "sample.push", "sample.items")
    assert push[1:7] == [-3, ["write", "denyoom", "module", "fast"], 1, 1, 1, ["@write", "@fast", "@sample"]]
    assert items[1:7] == [-2, ["readonly", "module"], 1, -1, 1, ["@read", "@slow", "@sample"]]
    kv("HELLO", 3)
    docs = kv("COMMAND", "DOCS", "sample.items")["sample.items"]
    assert (docs["summary"], docs["since"], docs["module"]) == ("Returns the items of piles.", "1.2.3", "sample")
    listed = kv("COMMAND", "LIST", "FILTERBY", "MODULE", "sample")
    assert "sample.names" in listed
    assert "_sample.names" not in listed


def test_acl_rules_cover_commands_keys_and_nested_calls(kv: EngineClient) -> None:
    kv("ACL", "SETUSER", "ada", "on", "nopass", "+@sample", "+get", "%R~a*")
    kv("AUTH", "ada", "any")
    assert kv("SAMPLE.ITEMS", "a1", "a2") == []
    for request in ("SAMPLE.ITEMS a b", "SAMPLE.PUSH a x", "SAMPLE.SNEAK a GET b"):
        with refused("NOPERM No permissions to access a key"):
            kv(*request.split())


def test_the_generic_commands_work_on_a_module_type(kv: EngineClient) -> None:
    kv("SAMPLE.PUSH", "a", "x", "y")
    kv("COPY", "a", "b")
    kv("RESTORE", "c", 0, dump(kv.db.get(b"a"), kv.engine.config))
    assert kv("EVAL", "return redis.call('sample.push', KEYS[1], 'z')", 1, "b") == 3
    assert kv("SAMPLE.ITEMS", "a", "b", "c") == list("xyxyzxy")
    assert (kv("TYPE", "a"), kv("OBJECT", "ENCODING", "a")) == ("samp-pile", "raw")
    assert sorted(kv("SCAN", 0, "TYPE", "SAMP-PILE")[1]) == ["a", "b", "c"]
    kv("SAMPLE.PUSH", "large", "x" * 10_000)
    assert 10_000 < kv("MEMORY", "USAGE", "large") < 11_000


def test_events_of_modules_are_of_class_d(kv: EngineClient) -> None:
    listener = kv.other()
    listener("SUBSCRIBE", "__keyevent@0__:sample.push")
    for letters, heard in (("Eg$", False), ("Ed", True)):
        kv("CONFIG", "SET", "notify-keyspace-events", letters)
        kv("SAMPLE.PUSH", "a", "x")
        assert bool(listener.taken()) is heard


def test_damaged_and_unknown_payloads_are_refused_but_tools_carry_unknown_ones(kv: EngineClient) -> None:
    kv("SAMPLE.PUSH", "a", "x", "y")
    payload = dump(kv.db.get(b"a"), kv.engine.config)
    for end in range(1, len(payload) - 10):
        with refused("ERR Bad data format"):
            kv("RESTORE", "b", 0, sealed(payload[:end]))
    assert EngineClient().raw("RESTORE", "b", 0, payload).startswith(b"-ERR Bad data format")
    assert dump(load(payload[:-10], 10, Config()), Config()) == payload


def test_only_letters_of_a_name_are_compared_without_case(kv: EngineClient) -> None:
    assert kv("Sample.Step") == 1
    assert kv.raw("sample\x0estep").startswith(b"-ERR unknown command")


def no_context(key: Changes) -> None: ...
def unknown_type(ctx: Context, items: list[int]) -> None: ...
def floating_key(ctx: Context, *keys: Changes, count: int = 1) -> None: ...
async def coroutine(ctx: Context) -> None: ...


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        (no_context, "must be the Context"),
        (unknown_type, "'items' must be annotated"),
        (floating_key, "'keys' needs a fixed position"),
        (coroutine, "not a coroutine"),
    ],
)
def test_a_signature_that_describes_no_command_is_refused(body: Any, reason: str) -> None:
    with pytest.raises(TypeError, match=f"^BAD: .*{reason}"):
        Module("bad").command("BAD")(body)


def test_a_type_that_cannot_be_stored_is_refused() -> None:
    with pytest.raises(ValueError, match="exactly nine characters"):
        type("Short", (Value,), {}, name="short")
    with pytest.raises(TypeError, match="needs a method 'save'"):
        type("Bare", (Value,), {}, name="ninechars")
