"""An engine in this process while freezegun, time-machine or a mock holds the time still."""

import asyncio
from collections.abc import Callable, Iterator
from typing import Any
from unittest.mock import patch

import freezegun
import pytest
import time_machine

import shardkv

Advance = Callable[[int], object]


@pytest.fixture
def client() -> Any:
    """A client whose engine is older than the patch."""
    client = shardkv.client()
    client.ping()
    return client


@pytest.fixture(params=["freezegun", "time-machine", "mock"])
def advance(request: pytest.FixtureRequest, client: Any) -> Iterator[Advance]:
    """Stops the time in the past; the function moves it on by seconds."""
    if request.param == "freezegun":
        with freezegun.freeze_time("2020-01-01") as frozen:
            yield frozen.tick
    elif request.param == "time-machine":
        with time_machine.travel(1.6e9, tick=False) as traveller:
            yield traveller.shift
    else:
        steps = [1.6e9]
        with patch("time.time", lambda: sum(steps)), patch("time.monotonic", lambda: 5.0):
            yield steps.append


def test_timeouts_run_in_real_time_and_expiry_in_patched_time(client: Any, advance: Advance) -> None:
    client.set("a", 1, px=10)
    assert client.blpop("jobs", 0.02) is None
    assert not client.xread({"stream": "$"}, block=20)
    assert asyncio.run(client.server.async_client().blpop("jobs", 0.02)) is None
    with client.pubsub() as listener:
        listener.subscribe("news")
        assert listener.get_message(timeout=0.02)["type"] == "subscribe"
        assert listener.get_message(timeout=0.02) is None
    client.client_pause(20)
    assert client.pttl("a") == 10
    advance(1)
    assert client.dbsize() == 0
