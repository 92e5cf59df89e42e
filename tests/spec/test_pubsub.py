"""Publishing and subscribing, as clients see it."""

from dataclasses import dataclass, field
from typing import Any

import pytest

from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot
from tests.support.engine_client import EngineClient, decode_all, plain, refused
from tests.support.wire_replies import Push


def heard(client: EngineClient) -> list[Any]:
    """What has reached a client since the last time, pushes as lists."""
    replies = [list(reply.items) if isinstance(reply, Push) else reply for reply in decode_all(client.taken())]
    return [plain(reply) for reply in replies]


def listen(client: EngineClient, *words: str) -> EngineClient:
    """Subscribe; the confirmations are read."""
    client.send(*words)
    client.taken()
    return client


def test_publish_reaches_all_subscribers_of_the_channel(kv: EngineClient, other: EngineClient) -> None:
    third = listen(kv.other(), "SUBSCRIBE", "news")
    listen(other, "SUBSCRIBE", "news", "sport")
    assert kv("PUBLISH", "news", "rain") == 2
    assert heard(other) == [["message", "news", "rain"]]
    assert heard(third) == [["message", "news", "rain"]]


def test_publish_without_subscribers_drops_the_message(kv: EngineClient, other: EngineClient) -> None:
    assert kv("PUBLISH", "news", "rain") == 0
    listen(other, "SUBSCRIBE", "news")
    assert heard(other) == []


def test_psubscribe_receives_from_all_matching_channels(kv: EngineClient, other: EngineClient) -> None:
    listen(other, "PSUBSCRIBE", "n?ws", "*.de")
    kv("PUBLISH", "news", "rain")
    kv("PUBLISH", "sport.de", "goal")
    kv("PUBLISH", "sport", "goal")
    assert heard(other) == [["pmessage", "n?ws", "news", "rain"], ["pmessage", "*.de", "sport.de", "goal"]]


def test_a_subscriber_by_channel_and_pattern_gets_a_message_twice(kv: EngineClient, other: EngineClient) -> None:
    listen(other, "PSUBSCRIBE", "n*")
    listen(other, "SUBSCRIBE", "news")
    assert kv("PUBLISH", "news", "rain") == 2
    assert heard(other) == [["message", "news", "rain"], ["pmessage", "n*", "news", "rain"]]


def test_subscribe_confirms_each_channel_with_the_number_of_subscriptions(kv: EngineClient) -> None:
    kv.send("SUBSCRIBE", "a", "b", "a")
    kv.send("PSUBSCRIBE", "c*")
    kv.send("UNSUBSCRIBE", "a", "never")
    assert heard(kv) == [
        ["subscribe", "a", 1],
        ["subscribe", "b", 2],
        ["subscribe", "a", 2],
        ["psubscribe", "c*", 3],
        ["unsubscribe", "a", 2],
        ["unsubscribe", "never", 2],
    ]


def test_unsubscribe_without_arguments_leaves_all_channels_but_no_pattern(kv: EngineClient) -> None:
    listen(kv, "SUBSCRIBE", "a", "b")
    listen(kv, "PSUBSCRIBE", "c*")
    kv.send("UNSUBSCRIBE")
    kv.send("UNSUBSCRIBE")
    assert heard(kv) == [["unsubscribe", "a", 2], ["unsubscribe", "b", 1], ["unsubscribe", None, 1]]


def test_spublish_and_publish_use_separate_channels(kv: EngineClient, other: EngineClient) -> None:
    other.send("SUBSCRIBE", "news")
    other.send("SSUBSCRIBE", "news")
    assert heard(other) == [["subscribe", "news", 1], ["ssubscribe", "news", 1]]
    assert kv("SPUBLISH", "news", "rain") == 1
    assert kv("PUBLISH", "news", "sun") == 1
    assert heard(other) == [["smessage", "news", "rain"], ["message", "news", "sun"]]


def test_subscribe_restricts_the_commands_of_a_resp2_client(kv: EngineClient) -> None:
    listen(kv, "SUBSCRIBE", "news")
    with pytest.raises(ReplyError, match="Can't execute 'get': only"):
        kv("GET", "name")
    assert kv("PING") == ["pong", ""]
    listen(kv, "UNSUBSCRIBE")
    assert kv("GET", "name") is None


def test_subscribe_does_not_restrict_a_resp3_client(kv: EngineClient) -> None:
    modern = listen(kv.other(resp3=True), "SUBSCRIBE", "news")
    assert modern("SET", "name", "ada") == "OK"
    kv("PUBLISH", "news", "rain")
    assert modern.taken() == b">3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$4\r\nrain\r\n"


def test_publish_replies_before_the_publisher_gets_its_own_message(kv: EngineClient) -> None:
    modern = listen(kv.other(resp3=True), "SUBSCRIBE", "news")
    modern.send("PUBLISH", "news", "rain")
    assert heard(modern) == [1, ["message", "news", "rain"]]
    modern.send("MULTI")
    modern.send("PUBLISH", "news", "snow")
    modern.send("PUBLISH", "news", "sun")
    modern.taken()
    modern.send("EXEC")
    assert heard(modern) == [[1, 1], ["message", "news", "snow"], ["message", "news", "sun"]]


def test_publish_in_a_transaction_delivers_at_exec(kv: EngineClient, other: EngineClient) -> None:
    listen(other, "SUBSCRIBE", "news")
    kv("MULTI")
    kv("PUBLISH", "news", "rain")
    assert heard(other) == []
    assert kv("EXEC") == [1]
    assert heard(other) == [["message", "news", "rain"]]


def test_subscribe_in_a_transaction_confirms_within_the_reply_of_exec(kv: EngineClient) -> None:
    kv("MULTI")
    kv("SET", "name", "ada")
    kv("SUBSCRIBE", "news")
    assert kv("EXEC") == ["OK", ["subscribe", "news", 1]]


def test_ssubscribe_is_refused_in_a_transaction(kv: EngineClient) -> None:
    kv("MULTI")
    kv("SSUBSCRIBE", "news")
    [refusal] = kv("EXEC")
    assert refusal.text == "ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client"


def test_client_reply_off_does_not_suppress_messages_and_confirmations(kv: EngineClient, other: EngineClient) -> None:
    listen(other, "CLIENT", "REPLY", "OFF")
    other.send("SUBSCRIBE", "news")
    other.send("PING")
    kv("PUBLISH", "news", "rain")
    assert heard(other) == [["subscribe", "news", 1], ["message", "news", "rain"]]


def test_pubsub_reports_channels_and_their_subscribers(kv: EngineClient, other: EngineClient) -> None:
    listen(other, "SUBSCRIBE", "news", "sport")
    listen(other, "SSUBSCRIBE", "shard")
    listen(kv.other(), "SUBSCRIBE", "news")
    listen(kv.other(), "PSUBSCRIBE", "n*", "s*")
    listen(kv.other(), "PSUBSCRIBE", "n*")
    assert kv("PUBSUB", "CHANNELS") == ["news", "sport"]
    assert kv("PUBSUB", "CHANNELS", "s*") == ["sport"]
    assert kv("PUBSUB", "NUMSUB", "news", "none") == ["news", 2, "none", 0]
    assert kv("PUBSUB", "NUMPAT") == 2
    assert kv("PUBSUB", "SHARDCHANNELS") == ["shard"]
    assert kv("PUBSUB", "SHARDNUMSUB", "shard", "news") == ["shard", 1, "news", 0]


def test_pubsub_channels_takes_at_most_one_pattern(kv: EngineClient) -> None:
    with refused("ERR unknown subcommand or wrong number of arguments for 'Channels'. Try PUBSUB HELP."):
        kv("PUBSUB", "Channels", "a", "b")


def test_disconnecting_ends_all_subscriptions(kv: EngineClient, other: EngineClient) -> None:
    listen(other, "SUBSCRIBE", "news")
    listen(other, "PSUBSCRIBE", "n*")
    kv.engine.clients.disconnect(other.session)
    assert kv("PUBLISH", "news", "rain") == 0
    assert kv("PUBSUB", "NUMPAT") == 0


def test_reset_ends_all_subscriptions(kv: EngineClient, other: EngineClient) -> None:
    listen(other, "SUBSCRIBE", "news")
    listen(other, "SSUBSCRIBE", "news")
    assert other("RESET") == "RESET"
    assert kv("PUBLISH", "news", "rain") == 0
    assert kv("SPUBLISH", "news", "rain") == 0
    assert other("GET", "name") is None


# ---- in a cluster


@dataclass
class FakeCluster:
    """The cluster side as PUBLISH needs it."""

    orders: list[Any] = field(default_factory=list)
    machine: Any = None

    def order(self, order: Any) -> Any:
        self.orders.append(order)
        return "OK"

    @property
    def checks_replicas(self) -> bool:
        """Never."""
        return False

    def lease_over(self) -> None:
        """There is no lease."""

    def links(self) -> list[Any]:
        return []

    def links_exceeded(self) -> int:
        return 0


def test_publish_in_a_cluster_reaches_the_other_nodes(kv: EngineClient, other: EngineClient) -> None:
    cluster = kv.engine.sharding.cluster = FakeCluster()
    kv.engine.readiness.update_fast_path()
    listen(other, "SUBSCRIBE", "news")
    assert kv("PUBLISH", "news", "rain") == 1
    assert kv("SPUBLISH", "news", "rain") == 0
    assert [(order.channel, order.payload, order.sharded) for order in cluster.orders] == [
        (b"news", b"rain", False),
        (b"news", b"rain", True),
    ]


def test_a_message_from_another_node_is_not_forwarded_again(kv: EngineClient, other: EngineClient) -> None:
    cluster = kv.engine.sharding.cluster = FakeCluster()  # type: ignore[assignment]  # as above
    listen(other, "SUBSCRIBE", "news")
    listen(other, "SSUBSCRIBE", "news")
    kv.engine.observers.messages.deliver(b"news", b"rain", False)
    kv.engine.observers.messages.deliver(b"news", b"snow", True)
    assert heard(other) == [["message", "news", "rain"], ["smessage", "news", "snow"]]
    assert cluster.orders == []


def test_ssubscribe_ends_when_its_slot_moves_away(kv: EngineClient, other: EngineClient) -> None:
    listen(other, "SSUBSCRIBE", "{a}1", "{a}2", "{b}1")
    slot_of_b = key_slot(b"b")
    kv.engine.end_shard_channels(lambda slot: slot == slot_of_b)
    assert heard(other) == [["sunsubscribe", "{a}1", 2], ["sunsubscribe", "{a}2", 1]]
    assert kv("PUBSUB", "SHARDCHANNELS") == ["{b}1"]
