"""``cluster-seeds``: accepted values and error messages."""

import pytest

from shardkv.config import Config
from shardkv.errors import ReplyError


def given(text: str) -> Config:
    config = Config()
    config.set([(b"cluster-seeds", text.encode())])
    return config


def test_seeds_are_names_and_addresses_with_ports() -> None:
    config = given("kv-0.kv.svc.cluster.local.:6379  my_service:7000 10.0.0.7:7000@7100 [2001:db8::1]:7000 kv:60000@1")
    assert [(seed.host, seed.bus_port) for seed in config.cluster_seeds] == [
        ("kv-0.kv.svc.cluster.local.", 16379),
        ("my_service", 17000),
        ("10.0.0.7", 7100),
        ("2001:db8::1", 17000),
        ("kv", 1),
    ]


def test_cluster_seeds_are_shown_and_rewritten_as_given() -> None:
    text = "kv:7000 10.0.0.7:7000@7100 [2001:db8::1]:7000"
    config = given(text)
    assert config.get([b"cluster-seeds"]) == {"cluster-seeds": text}
    option = Config.options["cluster-seeds"]
    assert option.kind.lines(option.name, config.cluster_seeds, ()) == [(f"cluster-seeds {text}", True)]
    config.set([(b"cluster-seeds", b"")])
    assert config.cluster_seeds == ()


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("kv", "'kv' is not HOST:PORT or HOST:PORT@BUSPORT, as in node-1:6379 or [2001:db8::1]:6379"),
        ("a:1,b:2", "'a:1,b:2' is not HOST:PORT"),
        ("2001:db8::1:7000", "'2001:db8::1:7000' is not HOST:PORT"),
        (":7000", "':7000' has no valid host"),
        ("a..b:7000", "'a..b:7000' has no valid host"),
        ("10.0.0.256:7000", "'10.0.0.256:7000' has no valid host"),
        ("[10.0.0.1]:7000", r"'[10.0.0.1]:7000' has no valid host"),
        (f"{'a' * 64}:7000", "has no valid host"),
        ("a/b:7000", "'a/b:7000' has no valid host"),
        ("kv:0", "'kv:0': a port is a number from 1 to 65535"),
        ("kv:65536", "'kv:65536': a port is a number from 1 to 65535"),
        ("kv:7000@0", "'kv:7000@0': a port is a number from 1 to 65535"),
        ("kv:60000", "'kv:60000': the default bus port 70000 is out of range; use HOST:PORT@BUSPORT"),
        ("kv\r\n:1", "'kv??:1' has no valid host"),
    ],
)
def test_an_invalid_seed_is_refused_with_the_reason_and_changes_nothing(text: str, reason: str) -> None:
    config = given("kv:7000")
    with pytest.raises(ReplyError) as refused:
        config.set([(b"cluster-seeds", f"other:7000 {text}".encode())])
    assert reason in refused.value.text
    assert config.get([b"cluster-seeds"]) == {"cluster-seeds": "kv:7000"}
