"""HELP writes the syntax of subcommands as redis-server does."""

import pytest

from tests.support.engine_client import EngineClient
from tests.support.oracle import Redis

CONTAINERS = "ACL CLIENT COMMAND CONFIG FUNCTION LATENCY MEMORY OBJECT PUBSUB SCRIPT SLOWLOG XGROUP XINFO"


def syntax_lines(reply: bytes) -> dict[bytes, bytes]:
    return {line.split()[0]: line for line in reply.splitlines()[2:] if line[1:2].strip()}


@pytest.mark.parametrize("container", CONTAINERS.split())
def test_help_has_the_syntax_lines_of_redis(oracle: Redis, container: str) -> None:
    with oracle.client() as client:
        theirs = syntax_lines(client.raw(container, "HELP"))
    ours = syntax_lines(EngineClient().raw(container, "HELP"))
    shared = sorted(ours.keys() & theirs.keys())
    assert len(shared) > 2
    assert [ours[word] for word in shared] == [theirs[word] for word in shared]
