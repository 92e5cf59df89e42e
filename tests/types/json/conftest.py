"""Fixtures of the JSON tests."""

from random import Random

import pytest

from tests.support.engine_client import EngineClient


@pytest.fixture
def kv() -> EngineClient:
    return EngineClient()


@pytest.fixture
def rng(seed: int) -> Random:
    return Random(seed)
