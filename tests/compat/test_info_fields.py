"""The fields of INFO against those of redis-server 7.0, section by section and in its order."""

from __future__ import annotations

import csv
from pathlib import Path
from typing import Final

import pytest

from shardkv.commands.server.info.info import SECTIONS
from tests.support.engine_client import EngineClient

with Path(__file__).with_name("info-7.0.tsv").open() as _table:
    ROWS = list(csv.DictReader(_table, delimiter="\t", quoting=csv.QUOTE_NONE))

#: Fields of ours that 7.0 does not have, and where they come from.
OURS: Final = {
    "shardkv_version": "our own version, beside that of the Redis we are compatible with",
    "shardkv_data_plane": "whether the data plane is compiled",
    "shardkv_phase": "from loading to stopping",
    "shardkv_not_ready": "why the node does not answer as its role requires",
    "shardkv_not_ready_code": "the same for programs",
    "shardkv_not_ready_nodes": "the nodes that this reason is about",
    "cluster_lateness_ms": "how late a cluster node's timers are",
    "cluster_dropped_messages": "the published messages that could not be sent to a node",
    "python_version": "what runs us",
    "listener0": "Redis 7.2",
    "pubsub_clients": "Redis 7.4",
    "watching_clients": "Redis 7.4",
    "total_watched_keys": "Redis 7.4",
    "total_blocking_keys": "Redis 7.2",
    "total_blocking_keys_on_nokey": "Redis 7.2",
    "client_query_buffer_limit_disconnections": "Redis 7.4",
    "client_output_buffer_limit_disconnections": "Redis 7.4",
    "acl_access_denied_auth": "Redis 7.2",
    "acl_access_denied_cmd": "Redis 7.2",
    "acl_access_denied_key": "Redis 7.2",
    "acl_access_denied_channel": "Redis 7.2",
    "acl_access_denied_tls_cert": "Redis 8.6",
    "slowlog_commands_count": "Redis 8.8",
    "slowlog_commands_time_ms_max": "Redis 8.8",
    "slowlog_commands_time_ms_sum": "Redis 8.8",
    "mem_cluster_slot_migration_output_buffer": "Redis 8.4",
    "mem_cluster_slot_migration_input_buffer": "Redis 8.4",
    "mem_cluster_slot_migration_input_buffer_peak": "Redis 8.4",
    "hash_templates": "Redis 8.10",
    "hash_template_keys": "Redis 8.10",
    "used_memory_hash_templates": "Redis 8.10",
    "backup_in_progress": "Redis 8.10",
    "blessed_keys": "Redis 8.12",
    "evicted_scripts": "Redis 7.4",
    "used_memory_peak_time": "Redis 8.0",
    "expired_subkeys": "Redis 8.0",
    "master_current_sync_attempts": "Redis 8.2",
    "master_total_sync_attempts": "Redis 8.2",
    "master_link_up_since_seconds": "Redis 8.2",
    "total_disconnect_time_sec": "Redis 8.2",
}
#: Fields of states that a lone engine is never in. ``test_info_states_oracle`` covers them.
OF_STATES: Final = {
    "the log of writes, switched on": (
        "aof_current_size aof_base_size aof_pending_rewrite aof_buffer_length aof_pending_bio_fsync aof_delayed_fsync"
    ),
    "a file that is loading": (
        "loading_start_time loading_total_bytes loading_rdb_used_mem loading_loaded_bytes loading_loaded_perc "
        "loading_eta_seconds"
    ),
    "a replica, or a primary with one": (
        "master_host master_port master_link_status master_last_io_seconds_ago master_sync_in_progress "
        "slave_read_repl_offset slave_repl_offset master_sync_total_bytes master_sync_read_bytes "
        "master_sync_left_bytes master_sync_perc master_sync_last_io_seconds_ago master_link_down_since_seconds "
        "slave_priority slave_read_only replica_announced min_slaves_good_slaves slave<N>"
    ),
    "commands whose durations were counted": "latency_percentiles_usec_<cmd>",
    "a SHUTDOWN that waits for replicas (tests/wire/replication/test_shutdown.py)": "shutdown_in_milliseconds",
}
#: Lines that are there for each of several things.
REPEATED: Final = {"cmdstat_<cmd or cmd|sub>", "errorstat_<PREFIX>", "db<N>", "module:"}


def _fields(section: str) -> list[str]:
    kv = EngineClient()
    lines = kv("INFO", section).split("\r\n")[1:]
    return [line.split(":", 1)[0] for line in lines if line]


@pytest.mark.parametrize("title", [title for title in SECTIONS if not title.endswith("stats") or title == "Stats"])
def test_a_section_has_the_fields_of_redis(title: str) -> None:
    awaited = {name for names in OF_STATES.values() for name in names.split()} | REPEATED
    theirs = [row["field"] for row in ROWS if row["section"] == title and row["field"] not in awaited]
    ours = [name for name in _fields(title.lower()) if name not in OURS and f"{name}:" not in REPEATED]
    assert sorted(ours) == sorted(theirs)


def test_fields_that_redis_always_has_are_those_of_no_state() -> None:
    always = {row["field"] for row in ROWS if row["when"] == "always"}
    assert not always & {name for names in OF_STATES.values() for name in names.split()}


def test_every_section_of_redis_is_there() -> None:
    assert {row["section"] for row in ROWS} - {"Sentinel"} == set(SECTIONS) - {"Hotkeys", "Keysizes"}
