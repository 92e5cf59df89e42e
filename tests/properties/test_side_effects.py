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
@pytest.mark.parametrize(
    ("words", "is_change"),
    [
        ("XREADGROUP GROUP g c NOACK STREAMS jobs >", True),
        ("XREADGROUP GROUP g c STREAMS jobs 0", True),
        ("XCLAIM jobs g c 0 1 JUSTID", True),
        ("XAUTOCLAIM jobs g c 0 0", True),
        ("XREADGROUP GROUP g c STREAMS jobs 5", True),
        ("XCLAIM jobs g c 999999 1", True),
        ("XAUTOCLAIM jobs g c 999999 0", True),
        ("XCFGSET jobs IDMP-DURATION 7", True),
        ("XIDMPRECORD jobs producer first 1-0", True),
        ("XACK jobs g 1", True),
        ("XACK jobs g 2", False),
        ("XRANGE jobs - +", False),
    ],
)
def test_under_lrm_a_change_of_a_group_counts_as_a_write_of_its_stream(client, words, is_change):
    kv = client()
    kv("CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lrm")
    kv.pipeline(["XADD", "jobs", 1, "a", 1], ["XADD", "jobs", 2, "a", 1], ["XGROUP", "CREATE", "jobs", "g", 0])
    kv.pipeline(["XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", "jobs", ">"])
    kv.wait(100_000)
    kv.pipeline(words.split())
    assert (kv("OBJECT", "IDLETIME", "jobs") < 50) == is_change


@pytest.mark.parametrize("client", [EngineClient, FastPathClient])
def test_under_lrm_a_worker_keeps_its_empty_stream_by_polling_it(client):
    kv = client()
    kv("CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lrm")
    kv.pipeline(["XGROUP", "CREATE", "jobs", "g", 0, "MKSTREAM"], ["XGROUP", "CREATECONSUMER", "jobs", "g", "c"])
    kv.wait(100_000)
    kv.pipeline(["XREADGROUP", "GROUP", "g", "c", "STREAMS", "jobs", ">"])
    assert kv("OBJECT", "IDLETIME", "jobs") < 50


@pytest.mark.parametrize("client", [EngineClient, FastPathClient])
@pytest.mark.parametrize("write", [("APPEND", "log", "x"), ("SETRANGE", "log", 0, "y"), ("SETBIT", "log", 0, 1)])
def test_a_large_string_keeps_its_frequency_when_it_is_read_and_then_changed(client, write):
    kv = client()
    kv("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu", *OPTIONS)
    kv("SET", "log", "x" * 100_000)
    for _ in range(10):
        kv.pipeline(["GET", "log"], write)
    assert kv("OBJECT", "FREQ", "log") == 25
