"""An engine with the sample module."""

import pytest

from shardkv.config import cmdline
from shardkv.engine.modules.tables import load_config
from tests.support.engine_client import EngineClient, FastPathClient, Word


class _OnTheFastPath(FastPathClient):
    def raw(self, *words: Word) -> bytes:
        return self.pipeline(words)


@pytest.fixture(params=[EngineClient, _OnTheFastPath], ids=["plain", "fast_path"])
def kv(request: pytest.FixtureRequest) -> EngineClient:
    """A client on each data plane."""
    words = "--loadmodule tests.modules.sample --enable-module-command yes --enable-debug-command yes"
    client: EngineClient = request.param(config=load_config(cmdline.parse(words.split()).lines))
    return client
