"""The text of every error, row by row as ``errors-7.0.tsv`` has it: measured on redis-server 7.0.

The rows of a context run in order and share their state.
"""

import csv
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import pytest

from tests.support.engine_client import EngineClient, decode_all
from tests.support.wire_replies import Refusal

#: The set-up of each context, one request per line.
SETUPS: Final[dict[str, str]] = {
    "standalone": """
        SET s v
        RPUSH l a b c
        HSET h f v
        SADD set a b
        ZADD z 1 a 2 b
        XADD x 1-1 f v
        GEOADD g 13.361389 38.115556 p
    """,
    "inside MULTI": "MULTI",
    "EXEC after error": "MULTI\nNOSUCH",
    "inside MULTI (allowed: QUEUED)": "MULTI",
    "RESP2 after SUBSCRIBE": "SUBSCRIBE a",
    "requirepass set, not authed": "",
    "requirepass set": "",
    "requirepass set, multi >10 args": "",
    "requirepass": "",
}
#: Contexts that need more than one engine, or an area with tests of its own: where their texts are tested.
ELSEWHERE: Final[dict[str, str]] = {
    "cluster": "tests/compat: the oracle in cluster mode",
    "EVAL": "scripting",
    "EVALSHA": "scripting",
    "EVAL_RO": "scripting",
    "shebang": "scripting",
    "FUNCTION": "scripting",
    "FCALL_RO": "scripting",
    "while script busy": "scripting",
    "the killed EVAL": "scripting",
    "maxmemory 1": "tests/compat/test_eviction_oracle.py",
    "min-replicas-to-write 1": "replication",
    "replica": "replication",
    "same": "replication",
    "user u": "tests/compat/test_acl_oracle.py",
    "ACL DRYRUN": "tests/compat/test_acl_oracle.py",
}
#: Rows whose arguments contain spaces.
WORDS: Final[dict[str, list[str]]] = {"CLIENT SETNAME a b": ["CLIENT", "SETNAME", "a b"]}
#: Rows that a later version or we ourselves answer differently, with the reason.
CHANGED: Final[dict[str, tuple[str, str]]] = {
    "nosuchcmd": ("ERR unknown command 'nosuchcmd'", "8.8 mentions no arguments where there are none"),
    "CONFIG SET notify-keyspace-events Q": (
        "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class "
        "character. Use 'Ag$lshzxeKEtmdnocabSTIV'.",
        "8.8 has more letters",
    ),
    "CONFIG SET maxmemory-policy foo": (
        "ERR CONFIG SET failed (possibly related to argument 'maxmemory-policy') - argument(s) must be one of the "
        "following: volatile-lru, volatile-lfu, volatile-random, volatile-ttl, volatile-lrm, allkeys-lru, "
        "allkeys-lfu, allkeys-random, allkeys-lrm, noeviction",
        "8.6 has more policies",
    ),
    "LOLWUT abc": ("no error: b", "art of our own"),
    "COMMAND GETKEYS get": ("ERR Invalid number of arguments specified for command", "8.0 looks at the command"),
    "COMMAND GETKEYS ping": ("ERR The command has no key arguments", "8.0 looks at the command"),
}


def _rows() -> list[dict[str, str]]:
    with (Path(__file__).parent / "errors-7.0.tsv").open() as table:
        return list(csv.DictReader(table, delimiter="\t", quoting=csv.QUOTE_NONE))


def _words(row: dict[str, str]) -> list[str]:
    return WORDS.get(row["command"], row["command"].split(" "))


ROWS: Final = _rows()


def _conversation(context: str, rows: Sequence[dict[str, str]]) -> dict[int, str]:
    """The replies, by index in ``rows``."""
    kv = EngineClient()
    kv.engine.config.assign(kv.engine.config.options["enable-debug-command"], "yes")
    if context.startswith("requirepass"):
        kv("CONFIG", "SET", "requirepass", "pw")
        kv = kv.other()
    for line in SETUPS[context].split("\n"):
        if line.strip():
            kv.raw(*line.split())
    told = {}
    for place, row in enumerate(rows):
        (reply, *_) = decode_all(kv.raw(*_words(row)))
        told[place] = reply.text if isinstance(reply, Refusal) else f"no error: {reply!r}"
    return told


@pytest.mark.parametrize("context", SETUPS)
def test_errors_say_what_they_say_in_redis(context: str) -> None:
    rows = [row for row in ROWS if row["context"] == context]
    assert rows
    differ = []
    for place, ours in _conversation(context, rows).items():
        command, theirs = rows[place]["command"], rows[place]["result"]
        start, _ = CHANGED.get(command, ("", ""))
        if not (ours.startswith(start) if start else ours == theirs):
            differ.append(f"{command}: {ours!r} is not {theirs!r}")
    assert differ == []


def test_a_row_is_left_out_only_because_it_is_held_elsewhere() -> None:
    contexts = {row["context"] for row in ROWS} - set(SETUPS)
    assert [context for context in contexts if not context.startswith(tuple(ELSEWHERE))] == []
