"""The fixtures that pottery's tests ask for: its source distribution has no conftest.py."""

from collections.abc import Iterator

import pytest
from redis import Redis
from redis.asyncio import Redis as AsyncRedis


@pytest.fixture
def redis_url() -> str:
    """The server of this run."""
    return "redis://localhost:6379/2"


@pytest.fixture(autouse=True)
def redis(redis_url: str) -> Iterator[Redis]:
    """A client of the emptied server."""
    with Redis.from_url(redis_url) as client:
        client.flushall()
        yield client


@pytest.fixture
def aioredis(redis_url: str) -> AsyncRedis:
    """The same for asyncio."""
    return AsyncRedis.from_url(redis_url)
