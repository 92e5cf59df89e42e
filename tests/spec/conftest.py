"""Fixtures for the specifications: an in-process engine and its clients."""

import pytest

from shardkv.extensions import PURE
from tests.support.engine_client import EngineClient


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Run each test on the commands' Python functions, and again with the compiled fast path in front of them."""
    python_only = PURE or metafunc.definition.get_closest_marker("python_only")
    metafunc.parametrize("implementation", ["python"] if python_only else ["python", "fast_path"], indirect=True)


@pytest.fixture(autouse=True)
def implementation(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(EngineClient, "uses_fast_path", request.param == "fast_path")


@pytest.fixture
def kv() -> EngineClient:
    """A client of a new engine."""
    return EngineClient()


@pytest.fixture
def other(kv: EngineClient) -> EngineClient:
    """A second client of the same engine."""
    return kv.other()
