"""The fast path and the state of sessions: commands that change how a client is served, and the time charged to
each."""

from itertools import count, product

import pytest

from shardkv.config import Config
from tests.support.engine_client import EngineClient, FastPathClient

SWITCHES = [
    "CLIENT REPLY SKIP",
    "CLIENT REPLY OFF",
    "CLIENT REPLY ON",
    "MULTI;CLIENT REPLY SKIP;EXEC",
    "MULTI;CLIENT REPLY OFF;EXEC",
    "MULTI",
    "EXEC",
    "CLIENT TRACKING ON OPTIN;CLIENT CACHING YES",
    "CLIENT NO-TOUCH ON",
    "HELLO 3",
    "SELECT 1",
    "SUBSCRIBE news",
    "RESET",
    "QUIT",
    "POST / HTTP/1.1",
    "GET",
    "INCR a",
]


def requests(text: str) -> list[list[str]]:
    return [request.split() for request in text.split(";")]


@pytest.mark.parametrize("first", SWITCHES)
def test_commands_that_change_a_session_act_alike_on_the_fast_path(first: str) -> None:
    fast_path, plain = FastPathClient(), EngineClient()
    for second, pipelined in product(SWITCHES, (True, False)):
        script = requests(f"{first};{second};GET a;INCR a;DBSIZE;ECHO end")
        for client in (fast_path, plain):
            client.engine.clients.disconnect(client.session)
            client.session = client.engine.clients.open()
        for batch in [script] if pipelined else [[words] for words in script]:
            assert fast_path.pipeline(*batch) == plain.pipeline(*batch), script


def test_reply_skip_leaves_out_exactly_one_reply() -> None:
    assert FastPathClient().pipeline(*requests("CLIENT REPLY SKIP;INCR a;INCR a;INCR a")) == b":2\r\n:3\r\n"


@pytest.mark.parametrize("text", ["DBSIZE", "GET a", "CONFIG GET save", "MULTI;DBSIZE;EXEC", "NOPE;GET a;DBSIZE"])
def test_no_command_is_charged_with_the_time_before_it(text: str) -> None:
    client = FastPathClient()
    client.pipeline(["CONFIG", "RESETSTAT"])
    client.world.sleep(5)
    client.pipeline(*requests(text))
    assert client("SLOWLOG", "LEN") == 0
    assert sum(stats.microseconds for stats in client.engine.statistics.stats.by_command.values()) < 1000


@pytest.mark.parametrize("text", ["GET a;KEYS slow;GET a;DBSIZE", "GET a;NOPE;GET a;DBSIZE"])
def test_work_between_commands_is_charged_to_no_other(text: str, monkeypatch: pytest.MonkeyPatch) -> None:
    client = FastPathClient()
    client.pipeline(["CONFIG", "RESETSTAT"])
    monkeypatch.setattr(client.engine, "perform", lambda *_: client.world.sleep(5))
    monkeypatch.setattr(type(client.engine.observers.waiting), "serve", lambda _: client.world.sleep(5))
    monkeypatch.setitem(client.engine.observers.waiting.ready, (0, b"list"), None)
    client.pipeline(*requests(text))
    assert sum(stats.microseconds for stats in client.engine.statistics.stats.by_command.values()) < 1000


def test_the_client_that_asks_is_not_idle() -> None:
    client = FastPathClient()
    client.wait(5000)
    assert b" age=5 idle=0 " in client.pipeline(["CLIENT", "INFO"])


def test_a_restored_array_raises_the_version_of_snapshots() -> None:
    kv = FastPathClient()
    kv("ARSET", "a", 0, "x")
    assert kv.pipeline(("RESTORE-ASKING", "b", 0, kv("DUMP", "a"))) == b"+OK\r\n"
    assert b"b" in list(kv.session.db.extended)


def test_commands_renamed_to_unusual_names_find_their_keys() -> None:
    config = Config()
    config.assign(config.options["rename-command"], (("SET", "my_set"), ("GET", "g" * 40)))
    assert FastPathClient(config=config).pipeline(("my_set", "k", "v"), ("g" * 40, "k")) == b"+OK\r\n$1\r\nv\r\n"


def test_a_path_enters_the_slow_log_if_its_threshold_is_low() -> None:
    kv = FastPathClient()
    kv("CONFIG", "SET", "slowlog-log-slower-than", 100)
    assert kv.engine.readiness.skips_checks
    kv("SET", "a", 1)
    assert kv("SLOWLOG", "LEN") == 0
    kv.engine.time.stopwatch = map((0.0002).__mul__, count(1000)).__next__
    kv("GET", "a")
    assert ["GET", "a"] in [entry[3] for entry in kv("SLOWLOG", "GET")]


@pytest.mark.parametrize(
    "first", ["AUTH secret", "AUTH wrong", "AUTH", "AUTH a b c", "HELLO 3", "HELLO 3 AUTH default secret", "GET a"]
)
def test_a_new_client_logs_in_alike_on_the_fast_path(first: str) -> None:
    seen = []
    for kind in (FastPathClient, EngineClient):
        operator = kind()
        operator("CONFIG", "SET", "requirepass", "secret")
        new = operator.other()
        new.fast_path = operator.fast_path
        replies = new.pipeline(*requests(f"{first};INCR a;AUTH secret;INCR a"))
        seen.append((replies, operator("INFO", "errorstats"), len(operator.engine.clients.access.log)))
    assert seen[0] == seen[1]
