"""A compiled handler marks keys as used, and is counted by INFO, as its Python command is."""

import pytest

from tests.support.engine_client import EngineClient, FastPathClient
from tests.support.side_effects import OPTIONS, WRAPPERS, may_wait, pipeline_of, side_effects, situations


@pytest.mark.extended
@pytest.mark.parametrize(
    ("policy", "wrapper"),
    [*(("allkeys-lfu", wrapper) for wrapper in WRAPPERS), ("allkeys-lru", "alone"), ("allkeys-lrm", "alone")],
)
def test_both_paths_have_the_same_side_effects(policy, wrapper):
    compiled, differences = FastPathClient(), []
    handlers = {name.partition("|")[0] for name in compiled.fast_path.handlers()}
    paths = pipeline_of(compiled), pipeline_of(EngineClient())
    for setup, words in situations():
        if words[0].decode().lower() in handlers and not (may_wait(words) and wrapper == "alone"):
            one, other = (side_effects(path, policy, setup, WRAPPERS[wrapper](words), words) for path in paths)
            differences += [(words, one - other, other - one)] * (one != other)
    assert differences == []


@pytest.mark.parametrize("client", [EngineClient, FastPathClient])
@pytest.mark.parametrize("write", [("APPEND", "log", "x"), ("SETRANGE", "log", 0, "y"), ("SETBIT", "log", 0, 1)])
def test_a_large_string_keeps_its_frequency_when_it_is_read_and_then_changed(client, write):
    kv = client()
    kv("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu", *OPTIONS)
    kv("SET", "log", "x" * 100_000)
    for _ in range(10):
        kv.pipeline(["GET", "log"], write)
    assert kv("OBJECT", "FREQ", "log") == 25
