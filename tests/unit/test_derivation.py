"""The values of the options that were not given."""

import pytest

from shardkv.config import Config, cmdline
from shardkv.config.derivation import Derivation
from shardkv.config.rewrite import rewrite

GIGABYTE = 1 << 30
EVICTING = ("--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru")


def started(*words, free=100 * GIGABYTE):
    config = Config()
    config.load(cmdline.parse(words).lines)
    return config, Derivation(config, free)


def change(config, derivation, name, value):
    return derivation.update(config.set([(name.encode(), value.encode())]))


@pytest.mark.parametrize(
    ("words", "appendonly", "appendfsync"),
    [
        ((), True, "always"),
        (("--save", "900", "1"), True, "always"),
        (("--maxmemory", "1gb", "--maxmemory-policy", "volatile-lru"), True, "always"),
        (("--maxmemory-policy", "allkeys-lru"), True, "always"),
        (("--appendfsync", "everysec"), True, "everysec"),
        (("--appendonly", "no"), False, "everysec"),
        (("--save", ""), False, "everysec"),
        (EVICTING, False, "everysec"),
        (("--save", "", "--appendonly", "yes"), True, "always"),
        ((*EVICTING, "--appendonly", "yes"), True, "always"),
    ],
)
def test_a_primary_syncs_each_write_unless_it_is_a_cache_or_is_told_otherwise(words, appendonly, appendfsync):
    config, _ = started(*words)
    assert (config.appendonly, config.appendfsync) == (appendonly, appendfsync)


def test_a_replica_syncs_each_second_unless_it_is_told_otherwise():
    for words, wanted in ((), "everysec"), (("--appendfsync", "always"), "always"):
        config, derivation = started(*words)
        derivation.is_replica = True
        derivation.update()
        assert config.appendfsync == wanted


@pytest.mark.parametrize(
    ("words", "wanted"),
    [
        ((), "failover"),
        (("--appendonly", "no"), "failover"),
        (("--save", ""), "default"),
        (("--shutdown-on-sigterm", "default"), "default"),
        (("--cluster-enabled", "no"), "default"),
    ],
)
def test_sigterm_hands_over_in_a_cluster_except_on_a_cache(words, wanted):
    assert started("--cluster-enabled", "yes", *words)[0].shutdown_on_sigterm == (wanted,)


def test_only_save_points_end_and_begin_a_derived_aof():
    config, derivation = started()
    assert change(config, derivation, "maxmemory", "1gb") == change(config, derivation, "save", "60 1") == set()
    assert change(config, derivation, "maxmemory-policy", "allkeys-lru") == set()
    assert change(config, derivation, "save", "") == {"appendonly", "appendfsync"}
    assert (config.appendonly, derivation.is_cache) == (False, False)
    assert change(config, derivation, "save", "60 1") == {"appendonly", "appendfsync"}
    assert change(config, derivation, "appendonly", "yes") == change(config, derivation, "save", "") == set()


def test_a_cache_that_evicts_stays_one_until_its_next_start():
    config, derivation = started(*EVICTING)
    assert change(config, derivation, "maxmemory-policy", "noeviction") == set()
    assert derivation.is_cache


@pytest.mark.parametrize(("free", "least"), [(GIGABYTE, 64 << 20), (32 << 20, 4 << 20), (0, 1 << 20)])
def test_rewrites_begin_sooner_on_a_small_disk(free, least):
    assert started(free=free)[0].auto_aof_rewrite_min_size == least
    assert started("--auto-aof-rewrite-min-size", "64mb", free=free)[0].auto_aof_rewrite_min_size == 64 << 20


def test_a_rewrite_has_each_given_value_and_no_derived_one():
    config, derivation = started("--cluster-enabled", "yes", free=0)
    derivation.has_quorum = True
    derivation.update()
    given = {
        "appendonly": "no",
        "appendfsync": "everysec",
        "auto-aof-rewrite-min-size": "64mb",
        "shutdown-on-sigterm": "default",
        "durability": "local",
    }
    assert given.keys().isdisjoint(rewrite("", config).split())
    for name, value in given.items():
        change(config, derivation, name, value)
    assert {f"{name} {value}" for name, value in given.items()} <= set(rewrite("", config).splitlines())
