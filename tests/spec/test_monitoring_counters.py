"""Counters and logs that monitoring reads, as Redis has them."""

from __future__ import annotations

import pytest

from tests.support.engine_client import EngineClient


@pytest.mark.parametrize("option", ["masteruser", "primaryuser", "primaryauth"])
def test_the_login_for_the_primary_is_hidden_in_the_slow_log(kv: EngineClient, option: str) -> None:
    kv("CONFIG", "SET", "slowlog-log-slower-than", 0)
    kv("CONFIG", "SET", option, "secret")
    assert kv("SLOWLOG", "GET", 1)[0][3] == ["CONFIG", "SET", option, "(redacted)"]


def test_lmove_counts_as_one_change(kv: EngineClient) -> None:
    kv.pipeline(["RPUSH", "from", "a", "b"], ["RPUSH", "to", "c"])
    before = kv.db.dirty
    kv("LMOVE", "from", "to", "LEFT", "LEFT")
    assert kv.db.dirty == before + 1


def test_a_blocked_command_that_loses_its_permission_counts_as_rejected(kv: EngineClient, other: EngineClient) -> None:
    kv("ACL", "SETUSER", "worker", "on", "nopass", "+@all", "~*")
    other("AUTH", "worker", "any")
    other.send("BLPOP", "jobs", 0)
    kv("ACL", "SETUSER", "worker", "resetkeys")
    kv("RPUSH", "jobs", "job")
    assert other.taken().startswith(b"-NOPERM")
    assert "cmdstat_blpop:calls=0,usec=0,usec_per_call=0.00,rejected_calls=1,failed_calls=0" in kv("INFO", "all")
