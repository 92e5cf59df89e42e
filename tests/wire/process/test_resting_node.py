"""An idle node, and one that a browser sends HTTP to."""

import socket
import time
from collections.abc import Callable

import pytest

from tests.support.processes import Node, OptionValue, wait_for

pytestmark = [pytest.mark.wire, pytest.mark.unforked]


def test_a_client_that_was_blocked_is_not_idle_afterwards(start_node: Callable[..., Node]) -> None:
    node = start_node()
    with node.client() as blocked, node.client() as other:
        number = blocked.must("CLIENT", "ID")
        blocked.must("BLPOP", "nothing", 2)
        answered = time.monotonic()
        idle = int(other.raw("CLIENT", "LIST", "ID", number).split(b" idle=")[1].split()[0])
        assert idle <= time.monotonic() - answered + 1


@pytest.mark.parametrize("write", ["SET key value PX 50", "HSETEX key PX 50 FIELDS 1 field value"])
def test_the_only_key_or_field_with_a_ttl_expires_unread(start_node: Callable[..., Node], write: str) -> None:
    with start_node().client() as client:
        client.must(*write.split())
        wait_for(lambda: client.must("DBSIZE") == 0, 30, "the key is deleted")


@pytest.mark.parametrize("options", [{}, {"requirepass": "secret"}, {"cluster_enabled": "yes", "cluster_proxy": "yes"}])
def test_http_closes_the_connection_and_runs_nothing(
    start_node: Callable[..., Node], options: dict[str, OptionValue]
) -> None:
    node = start_node(**options)
    body = b"\r\n" + b"AUTH secret\r\nCONFIG SET hz 77\r\n" * 300
    for head in (b"POST / HTTP/1.1\r\n", b"GET / HTTP/1.1\r\nHost: localhost\r\n", b"put / HTTP/1.1\r\nhost: x\r\n"):
        with socket.create_connection((node.host, node.port), 20) as browser:
            browser.sendall(head + body)
            while browser.recv(4096):
                pass
    with node.client() as client:
        client("AUTH", "secret")
        assert client.must("CONFIG", "GET", "hz") == [b"hz", b"10"]
    assert node.log.count("Possible SECURITY ATTACK") == 1
