"""The table of options against redis-server 7.0's: names, aliases, defaults, mutability, bounds."""

import csv
from pathlib import Path

import pytest

from shardkv.config import Config, Option
from shardkv.config.kinds import INT_MAX, INT_MIN, LONG_MAX, UINT_MAX, Choice, Flag, Integer, Memory
from shardkv.config.options.foreign import Foreign
from shardkv.config.schema import Mutability

FROZEN = Path(__file__).with_name("config-7.0.tsv")

with FROZEN.open() as _table:
    ROWS = {row["name"]: row for row in csv.DictReader(_table, delimiter="\t")}

# What is not in 7.0, and where it comes from.
LATER = {
    "bitmap-default-roaring": "8.12",
    "bio-cpulist": "7.2 spells it with a dash; the old name is its alias",
    "server-cpulist": "7.2 spells it with a dash; the old name is its alias",
    "bgsave-cpulist": "7.2 spells it with a dash; the old name is its alias",
    "aof-rewrite-cpulist": "7.2 spells it with a dash; the old name is its alias",
    "set-max-listpack-entries": "7.2",
    "set-max-listpack-value": "7.2",
    "cluster-announce-human-nodename": "7.2",
    "locale-collate": "7.2",
    "hide-user-data-from-log": "7.4",
    "max-new-connections-per-cycle": "7.4",
    "max-new-tls-connections-per-cycle": "7.4",
    "cluster-databases": "Valkey 9",
    "cluster-blacklist-ttl": "Valkey 9",
    "cluster-slot-stats-enabled": "Valkey 8",
    "commandlog-request-larger-than": "Valkey 8.1",
    "commandlog-large-request-max-len": "Valkey 8.1",
    "commandlog-reply-larger-than": "Valkey 8.1",
    "commandlog-large-reply-max-len": "Valkey 8.1",
    "log-format": "Valkey 8.1",
    "log-timestamp-format": "Valkey 8.1",
    "lua-enable-insecure-api": "Valkey",
    "unixsocketgroup": "Valkey 8 and 9",
    "availability-zone": "Valkey 8 and 9",
    "extended-redis-compatibility": "Valkey 8 and 9",
    "mptcp": "Valkey 8 and 9",
    "rdma-port": "Valkey 8 and 9",
    "rdma-bind": "Valkey 8 and 9",
    "rdma-rx-size": "Valkey 8 and 9",
    "rdma-completion-vector": "Valkey 8 and 9",
    "dual-channel-replication-enabled": "Valkey 8 and 9",
    "repl-mptcp": "Valkey 8 and 9",
    "rdb-version-check": "Valkey 8 and 9",
    "cluster-manual-failover-timeout": "Valkey 8 and 9",
    "cluster-config-save-behavior": "Valkey 8 and 9",
    "cluster-slot-migration-log-max-len": "Valkey 8 and 9",
    "slot-migration-max-failover-repl-bytes": "Valkey 8 and 9",
    "cluster-announce-client-ipv4": "Valkey 8 and 9",
    "cluster-announce-client-ipv6": "Valkey 8 and 9",
    "cluster-announce-client-port": "Valkey 8 and 9",
    "cluster-announce-client-tls-port": "Valkey 8 and 9",
    "active-defrag-cycle-us": "Valkey 8 and 9",
    "hash-seed": "Valkey 8 and 9",
    "import-mode": "Valkey 8 and 9",
    "io-threads-always-active": "Valkey 8 and 9",
    "prefetch-batch-max-size": "Valkey 8 and 9",
    "tls-auth-clients-user": "Valkey 8 and 9",
    "tls-auto-reload-interval": "Valkey 8 and 9",
    "replica-full-sync-buffer-limit": "Redis 8",
    "cluster-compatibility-sample-ratio": "Redis 8",
    **dict.fromkeys(("stream-idmp-duration", "stream-idmp-maxsize"), "Redis 8.6"),
    **dict.fromkeys(("array-slice-size", "array-sparse-kmax", "array-sparse-kmin"), "Redis 8.8"),
    **dict.fromkeys(("aof-load-corrupt-tail-max-size", "lookahead"), "Redis 8.4"),
    "cluster-slot-migration-handoff-max-lag-bytes": "Redis 8.4",
    "cluster-slot-migration-write-pause-timeout": "Redis 8.4",
    "key-memory-histograms": "Redis 8.6",
    **dict.fromkeys(("slowlog-entry-max-argc", "slowlog-entry-max-string-len"), "Redis 8.8"),
    **dict.fromkeys(("backupdirname", "backup-sealed-ttl", "preload-file"), "Redis 8.10"),
    **{f"hash-{limit}-template-entries": "Redis 8.10" for limit in ("min", "max", "rdb-load-min", "rdb-load-max")},
    "hash-rdb-load-template-disassembly-threshold": "Redis 8.10",
    "cluster-auth-secret": "shardkv",
    "cluster-proxy": "shardkv",
    "cluster-auth-secret-accepted": "shardkv",
    "cluster-auth-secret-file": "shardkv",
    "cluster-busy-timeout": "shardkv",
    "cluster-replaced-data-ttl": "shardkv",
    "aof-history-ttl": "shardkv",
    "cluster-replicas": "shardkv",
    "cluster-host-change": "shardkv",
    "cluster-seeds": "shardkv",
    "endpoint-port": "shardkv",
    "durability": "shardkv",
    "cluster-replica-max-lag": "shardkv",
    "cluster-proxy-cross-slot": "shardkv",
    "cluster-proxy-ordered-pipelines": "shardkv",
    "cluster-proxy-sentinel-names": "shardkv",
    "metrics-port": "shardkv",
    "lua-memory-limit": "shardkv",
}
# Defaults that differ from the recorded table, with the reason.
DIFFERENT_DEFAULT = {
    "activedefrag": "memory goes back to the system without being asked",
    "active-defrag-ignore-bytes": "a pass costs little on a small node",
    "dir": "the node puts the folder it runs in here, for this package knows of none",
    "cluster-replica-validity-factor": "a replica that lacks more than a node timeout of writes is not to take over",
    "cluster-slave-validity-factor": "an alias of it",
}
DIFFERENT_VALUES = {
    "maxmemory-policy": "8.6 added lrm",
    "loglevel": "7.2 added nothing",
    "repl-diskless-load": "Valkey 8 added flush-before-load",
}
BOUNDS = {
    "INT_MIN": INT_MIN,
    "INT_MAX": INT_MAX,
    "UINT_MAX": UINT_MAX,
    "LONG_MAX": LONG_MAX,
    "LLONG_MAX": LONG_MAX,
    "SSIZE_MAX": LONG_MAX,
    "ULLONG_MAX": LONG_MAX,  # since 8.0
    "1024*1024": 2**20,
    "0777": 0o777,
}


def _option(name: str) -> Option[object]:
    return Config.names[name]


def test_the_recorded_table_has_all_options_of_redis_7_0() -> None:
    assert len(ROWS) == 197


@pytest.mark.parametrize("name", ROWS)
def test_an_option_of_redis_is_here(name: str) -> None:
    row, option = ROWS[name], _option(name)
    assert not option.file_only
    assert option.hidden == ("hidden" in row["extra_flags"])
    assert option.sensitive or "sensitive" not in row["extra_flags"]
    if row["role"] == "alias" or name.endswith("_cpulist"):
        assert name in option.aliases
    else:
        assert name == option.name
    if row["other_name"]:
        assert {name, row["other_name"]} == {option.name, *option.aliases}


@pytest.mark.parametrize("name", ROWS)
def test_an_option_has_the_default_of_redis(name: str) -> None:
    default = ROWS[name]["default"]
    if name not in DIFFERENT_DEFAULT and not default.startswith("(not listed"):
        assert Config().get([name.encode()]) == {name: default}


@pytest.mark.parametrize("name", ROWS)
def test_an_option_is_mutable_if_it_is_in_redis(name: str) -> None:
    row = ROWS[name]
    wanted = Mutability.PROTECTED if "protected" in row["extra_flags"] else Mutability[row["mutability"].upper()]
    assert _option(name).mutable is wanted


@pytest.mark.parametrize("name", [name for name, row in ROWS.items() if row["range_or_values"]])
def test_an_option_accepts_the_values_that_redis_accepts(name: str) -> None:
    row, kind = ROWS[name], _option(name).kind
    if "|" in row["range_or_values"]:
        if isinstance(kind, Choice) and name not in DIFFERENT_VALUES:
            assert list(kind.choices) == row["range_or_values"].split("|")
        return
    least, most = (BOUNDS[word] if word in BOUNDS else int(word) for word in row["range_or_values"].split(".."))
    assert isinstance(kind, Integer)
    assert (kind.least, kind.most) == (least, most)
    assert isinstance(kind, Memory) == (row["unit"] == "memory")


@pytest.mark.parametrize("name", [name for name, row in ROWS.items() if row["type"] == "bool"])
def test_a_flag_is_a_flag(name: str) -> None:
    assert isinstance(_option(name).kind, Flag)


def test_every_other_name_has_an_origin() -> None:
    ours = {name for name, option in Config.options.items() if not option.file_only}
    assert ours - ROWS.keys() - Foreign.options.keys() == LATER.keys()
