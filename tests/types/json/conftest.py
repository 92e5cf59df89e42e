"""Fixtures of the JSON tests."""

from __future__ import annotations

from random import Random

import pytest

from tests.support.engine_client import EngineClient


@pytest.fixture
def kv() -> EngineClient:
    return EngineClient()


@pytest.fixture
def rng(seed: int) -> Random:
    return Random(seed)
