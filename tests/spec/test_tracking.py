"""Client-side caching, as a client that caches sees it."""

from typing import Any

import pytest

from shardkv.config import Config
from tests.support.engine_client import EngineClient, decode_all, plain, refused
from tests.support.wire_replies import Push


@pytest.fixture
def cache(kv: EngineClient) -> EngineClient:
    """A RESP3 client that is tracked in the default mode."""
    client = kv.other(resp3=True)
    client("CLIENT", "TRACKING", "ON")
    return client


def told(client: EngineClient) -> list[Any]:
    """The keys of the invalidations that have come since the last time, None for a flush."""
    found = []
    for reply in decode_all(client.taken()):
        assert isinstance(reply, Push)
        assert reply[0] == b"invalidate"
        found.append(plain(reply[1]))
    return found


def read(client: EngineClient, *keys: str) -> None:
    for key in keys:
        client("GET", key)


def test_a_client_gets_one_invalidation_for_a_key_that_it_has_read(kv: EngineClient, cache: EngineClient) -> None:
    read(cache, "name")
    kv("SET", "name", "ada")
    kv("SET", "name", "eve")
    assert told(cache) == [["name"]]


def test_a_client_gets_no_invalidation_for_keys_that_it_has_not_read(kv: EngineClient, cache: EngineClient) -> None:
    cache("SET", "name", "ada")
    kv("SET", "name", "eve")
    assert told(cache) == []


def test_tracking_remembers_every_key_of_a_read(kv: EngineClient, cache: EngineClient) -> None:
    cache("MGET", "a", "b")
    cache("STRLEN", "c")
    kv("MSET", "a", 1, "b", 2, "c", 3)
    assert told(cache) == [["a"], ["b"], ["c"]]


def test_lowering_tracking_table_max_keys_invalidates_the_oldest_keys_at_once(
    kv: EngineClient, cache: EngineClient
) -> None:
    read(cache, "a", "b", "c")
    kv("CONFIG", "SET", "tracking-table-max-keys", 1)
    assert told(cache) == [["a"], ["b"]]
    kv("SET", "c", 1)
    assert told(cache) == [["c"]]


def test_tracking_invalidates_an_expired_key(kv: EngineClient, cache: EngineClient) -> None:
    kv("SET", "name", "ada", "PX", 10)
    read(cache, "name")
    kv.engine.keys.expiring.step(kv.now + 11, 1.0)
    assert told(cache) == [["name"]]


@pytest.mark.parametrize("flush", ["FLUSHALL", "FLUSHDB"])
def test_flushall_and_flushdb_invalidate_all_keys(kv: EngineClient, cache: EngineClient, flush: str) -> None:
    read(cache, "name")
    kv(flush)
    assert told(cache) == [None]
    kv("SET", "name", "ada")
    assert told(cache) == []


def test_tracking_invalidates_a_clients_own_write_after_the_reply(cache: EngineClient) -> None:
    read(cache, "name")
    cache.send("SET", "name", "ada")
    assert cache.taken() == b"+OK\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$4\r\nname\r\n"


def test_tracking_noloop_skips_a_clients_own_writes(kv: EngineClient, cache: EngineClient) -> None:
    cache("CLIENT", "TRACKING", "ON", "NOLOOP")
    read(cache, "name")
    cache("SET", "name", "ada")
    read(cache, "name")
    kv("SET", "name", "eve")
    assert told(cache) == [["name"]]


def test_keys_read_in_a_transaction_are_tracked(kv: EngineClient, cache: EngineClient) -> None:
    cache("MULTI")
    cache("GET", "name")
    kv("SET", "name", "ada")
    assert told(cache) == []
    cache("EXEC")
    kv("SET", "name", "eve")
    assert told(cache) == [["name"]]


def test_tracking_optin_remembers_only_reads_after_client_caching_yes(kv: EngineClient, cache: EngineClient) -> None:
    cache("CLIENT", "TRACKING", "ON", "OPTIN")
    read(cache, "a")
    cache("CLIENT", "CACHING", "YES")
    read(cache, "b", "c")
    kv("MSET", "a", 1, "b", 2, "c", 3)
    assert told(cache) == [["b"]]


def test_client_caching_yes_covers_a_whole_transaction(kv: EngineClient, cache: EngineClient) -> None:
    cache("CLIENT", "TRACKING", "ON", "OPTIN")
    cache("CLIENT", "CACHING", "YES")
    cache("MULTI")
    read(cache, "a", "b")
    cache("EXEC")
    read(cache, "c")
    kv("MSET", "a", 1, "b", 2, "c", 3)
    assert told(cache) == [["a"], ["b"]]


def test_client_caching_no_inside_a_transaction_ends_with_it(kv: EngineClient, cache: EngineClient) -> None:
    cache("CLIENT", "TRACKING", "ON", "OPTOUT")
    for request in ("MULTI", "CLIENT CACHING NO", "GET a", "EXEC", "GET b"):
        cache(*request.split())
    kv("MSET", "a", 1, "b", 2)
    assert told(cache) == [["b"]]


def test_tracking_optout_skips_reads_after_client_caching_no(kv: EngineClient, cache: EngineClient) -> None:
    cache("CLIENT", "TRACKING", "ON", "OPTOUT")
    cache("CLIENT", "CACHING", "NO")
    read(cache, "a", "b")
    kv("MSET", "a", 1, "b", 2)
    assert told(cache) == [["b"]]


def test_tracking_bcast_reports_the_keys_of_a_prefix_once_per_round(kv: EngineClient) -> None:
    cache = kv.other(resp3=True)
    cache("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "user:", "PREFIX", "item:")
    kv.pipeline(["SET", "user:2", 1], ["SET", "item:1", 1], ["SET", "user:1", 1], ["SET", "user:2", 2], ["SET", "x", 1])
    assert told(cache) == [["item:1"], ["user:1", "user:2"]]


def test_tracking_bcast_without_a_prefix_reports_every_key(kv: EngineClient) -> None:
    cache = kv.other(resp3=True)
    cache("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP")
    cache("SET", "a", 1)
    kv("SET", "b", 1)
    assert told(cache) == [["b"]]


def test_tracking_bcast_reaches_the_other_clients_if_one_disconnects(kv: EngineClient) -> None:
    first, second = kv.other(resp3=True), kv.other(resp3=True)
    for client in (first, second):
        client("CLIENT", "TRACKING", "ON", "BCAST")
    kv.engine.run(kv.session, [[b"SET", b"a", b"1"]])
    kv.world.woken.clear()  # the node has not handled it yet
    kv.engine.clients.disconnect(first.session)
    kv.settle()
    assert told(second) == [["a"]]


def test_tracking_redirect_sends_invalidations_to_a_subscriber(kv: EngineClient) -> None:
    cache, ear = kv.other(), kv.other()
    ear.send("SUBSCRIBE", "__redis__:invalidate")
    ear.taken()
    cache("CLIENT", "TRACKING", "ON", "REDIRECT", ear.session.id)
    read(cache, "name")
    kv("SET", "name", "ada")
    kv("FLUSHALL")
    assert [plain(reply) for reply in decode_all(ear.taken())] == [
        ["message", "__redis__:invalidate", ["name"]],
        ["message", "__redis__:invalidate", None],
    ]


def test_tracking_reports_a_broken_redirect(kv: EngineClient, cache: EngineClient) -> None:
    ear = kv.other(resp3=True)
    cache("CLIENT", "TRACKING", "ON", "REDIRECT", ear.session.id)
    read(cache, "name")
    kv.engine.clients.disconnect(ear.session)
    kv("SET", "name", "ada")
    [push] = decode_all(cache.taken())
    assert push == Push((b"tracking-redir-broken", ear.session.id))
    assert cache("CLIENT", "TRACKINGINFO")["flags"] == {"on", "broken_redirect"}


def test_a_full_tracking_table_invalidates_its_oldest_keys() -> None:
    config = Config()
    config.tracking_table_max_keys = 2
    kv = EngineClient(config=config)
    cache = kv.other(resp3=True)
    cache("CLIENT", "TRACKING", "ON")
    read(cache, "a", "b")
    cache.send("GET", "c")
    assert cache.taken() == b"_\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\na\r\n"


def test_client_trackinginfo_and_getredir_report_the_settings(kv: EngineClient) -> None:
    assert kv("CLIENT", "TRACKINGINFO") == ["flags", ["off"], "redirect", -1, "prefixes", []]
    assert kv("CLIENT", "GETREDIR") == -1
    kv("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "b", "PREFIX", "a")
    assert kv("CLIENT", "TRACKINGINFO") == ["flags", ["on", "bcast"], "redirect", 0, "prefixes", ["a", "b"]]
    assert kv("CLIENT", "GETREDIR") == 0


def test_client_tracking_off_stops_invalidations(kv: EngineClient, cache: EngineClient) -> None:
    read(cache, "name")
    cache("CLIENT", "TRACKING", "OFF")
    kv("SET", "name", "ada")
    assert cache.taken() == b""


def test_reset_turns_tracking_off(kv: EngineClient, cache: EngineClient) -> None:
    read(cache, "name")
    cache("RESET")
    kv("SET", "name", "ada")
    assert cache.taken() == b""
    assert not kv.engine.observers.interests.observed


def test_client_tracking_must_be_off_before_its_mode_changes(cache: EngineClient) -> None:
    with refused(
        "ERR You can't switch BCAST mode on/off before disabling tracking for this client, "
        "and then re-enabling it with a different mode."
    ):
        cache("CLIENT", "TRACKING", "ON", "BCAST")
    with refused("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."):
        cache("CLIENT", "CACHING", "YES")


def test_a_blocked_client_gets_its_own_invalidation_after_its_reply(kv: EngineClient) -> None:
    waiting = kv.other(resp3=True)
    waiting("CLIENT", "TRACKING", "ON")
    assert waiting("LLEN", "tasks") == 0
    waiting.send("BLPOP", "tasks", 0)
    kv("RPUSH", "tasks", "a")
    told, reply = decode_all(waiting.taken())
    assert told == Push((b"invalidate", [b"tasks"]))
    assert reply == [b"tasks", b"a"]


def test_bcast_counts_a_blocked_pop_as_that_clients_own_write(kv: EngineClient) -> None:
    pushing = kv.other(resp3=True)
    pushing("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP")
    waiting = kv.other()
    waiting.send("BLPOP", "tasks", 0)
    reply, told = decode_all(pushing.raw("RPUSH", "tasks", "a"))
    assert reply == 1
    assert told == Push((b"invalidate", [b"tasks"]))


def test_xgroup_destroy_affects_neither_tracking_nor_watch(kv: EngineClient, cache: EngineClient) -> None:
    kv("XGROUP", "CREATE", "log", "g", "$", "MKSTREAM")
    cache("WATCH", "log")
    assert cache("XLEN", "log") == 0
    kv("XGROUP", "DESTROY", "log", "g")
    assert cache.taken() == b""
    cache("MULTI")
    assert cache("EXEC") == []


def test_the_keys_of_a_blocked_read_are_tracked(kv: EngineClient, cache: EngineClient) -> None:
    cache.send("XREAD", "BLOCK", 0, "STREAMS", "log", "$")
    kv("XADD", "log", "1-1", "a", 1)
    cache.taken()
    kv("XADD", "log", "2-1", "a", 2)
    assert decode_all(cache.taken()) == [Push((b"invalidate", [b"log"]))]


@pytest.mark.parametrize(
    ("words", "first"), [(("FLUSHALL",), True), (("FLUSHDB", "SYNC"), True), (("FLUSHALL", "ASYNC"), False)]
)
def test_a_client_that_waits_for_a_flush_is_invalidated_before_its_reply(
    cache: EngineClient, words: tuple[str, ...], first: bool
) -> None:
    cache("SET", "a", 1)
    cache("GET", "a")
    assert cache.raw(*words).startswith(b">2\r\n$10\r\ninvalidate") == first


@pytest.mark.parametrize("redirects", [False, True])
def test_a_broadcast_names_only_the_keys_that_the_user_may_read(kv: EngineClient, redirects: bool) -> None:
    kv("ACL", "SETUSER", "app", "on", "nopass", "+@all", "~own", "%W~written", "(%R~read)")
    app, target, owner = (kv.other(resp3=True) for _ in range(3))
    app("AUTH", "app", "")
    app("CLIENT", "TRACKING", "ON", "BCAST", *(("REDIRECT", target.session.id) if redirects else ()))
    owner("CLIENT", "TRACKING", "ON", "BCAST")
    listener = target if redirects else app
    kv("MSET", "own", 1, "read", 1, "secret", 1, "written", 1)
    assert told(listener) == [["own", "read"]]
    assert told(owner) == [["own", "read", "secret", "written"]]
    kv("ACL", "SETUSER", "app", "resetkeys")
    kv("SET", "own", 2)
    assert told(listener) == []
