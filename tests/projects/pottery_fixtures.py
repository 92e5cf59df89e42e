"""The fixtures that pottery's tests ask for: its source distribution has no conftest.py."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from redis import Redis
from redis.asyncio import Redis as AsyncRedis

DATABASE = 2


@pytest.fixture
def redis_url() -> str:
    """The server of this run."""
    return f"redis://localhost:6379/{DATABASE}"


@pytest.fixture(autouse=True)
def redis() -> Iterator[Redis]:
    """A client of the emptied server."""
    with Redis(db=DATABASE) as client:
        client.flushall()
        yield client


@pytest.fixture
def aioredis() -> AsyncRedis:
    """The same for asyncio."""
    return AsyncRedis(db=DATABASE)
