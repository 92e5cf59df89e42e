"""The fields of INFO that only shardkv has."""

from __future__ import annotations

from typing import Final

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
