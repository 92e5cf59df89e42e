# Prometheus rules for shardkv: see docs/monitoring.md. Scrape every node of a cluster, and give each cluster a job of
# its own whose name begins with "shardkv". An alert's `runbook` is the part of the manual that says what to do.
groups:
  - name: shardkv-failures
    rules:
      # A node that is alone and has no slots was removed or has not joined yet. It counts only if all are like that.
      - alert: ShardkvClusterDown
        expr: >-
          min by (job) (redis_cluster_state unless (redis_cluster_known_nodes == 1 and redis_cluster_slots_assigned == 0)) == 0
          or min by (job) (redis_cluster_slots_assigned > 0) < 16384
          or max by (job) (redis_cluster_slots_assigned) == 0
          or max by (job) (redis_cluster_slots_fail) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A slot has no primary, or a node is cut off from most voters."
          runbook: "docs/bad-days.md#shardkvclusterdown"
      - alert: ShardkvAllNodesDown
        expr: max by (job) (up{job=~"shardkv.*"}) == 0 or absent(up{job=~"shardkv.*"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node of the cluster answers Prometheus."
          runbook: "docs/bad-days.md#shardkvallnodesdown"
      - alert: ShardkvQuorumNotMet
        expr: redis_durability_refusing == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The primary refuses reads and writes: durability quorum cannot be met."
          runbook: "docs/bad-days.md#shardkvquorumnotmet"
      - alert: ShardkvRequestsRefused
        expr: redis_refusing == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The node refuses requests: {{ $labels.reason }}."
          runbook: "docs/bad-days.md#shardkvrequestsrefused"
      - alert: ShardkvNoPrimary
        expr: count by (job) (redis_slave_info) unless on (job) redis_instance_info{role="master"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Only replicas answer. The primary is down."
          runbook: "docs/bad-days.md#shardkvnoprimary"
      - alert: ShardkvReadsRefused
        # irate compares the last two scrapes, so a short burst of errors does not count.
        expr: irate(redis_errors_total{err=~"LOADING|MASTERDOWN"}[3m]) > 0 and on (job, instance) redis_slave_info
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The replica keeps answering its clients with {{ $labels.err }}."
          runbook: "docs/bad-days.md#shardkvreadsrefused"
      - alert: ShardkvConnectionsRefused
        expr: irate(redis_rejected_connections_total[3m]) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The node keeps refusing new connections. It may have reached maxclients."
          runbook: "docs/bad-days.md#shardkvconnectionsrefused"
      - alert: ShardkvKeysLocked
        expr: redis_cross_shard_oldest_lock_milliseconds > 30000
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "A transaction across shards has kept all clients off its keys for a minute."
          runbook: "docs/bad-days.md#shardkvkeyslocked"
      - alert: ShardkvDiskFailing
        expr: redis_aof_last_write_status == 0 or redis_aof_last_bgrewrite_status == 0 or redis_rdb_last_bgsave_status == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The node cannot write its AOF or snapshot. Its disk may be full."
          runbook: "docs/bad-days.md#shardkvdiskfailing"
      - alert: ShardkvOutOfMemory
        expr: increase(redis_errors_total{err="OOM"}[5m]) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The node refuses writes: maxmemory is reached, and no key may be evicted."
          runbook: "docs/bad-days.md#shardkvoutofmemory"
      - alert: ShardkvMemoryNearlyFull
        # A cache that evicts is meant to be full.
        expr: >-
          redis_memory_used_bytes - redis_mem_not_counted_for_eviction_bytes > 0.9 * (redis_memory_max_bytes > 0)
          unless on (job) increase(redis_evicted_keys_total[1h]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The node has used 90 % of maxmemory."
          runbook: "docs/bad-days.md#warnings"
      - alert: ShardkvNodeDown
        expr: up{job=~"shardkv.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The node does not answer Prometheus."
          runbook: "docs/bad-days.md#a-host-is-lost"
      - alert: ShardkvMemberFailing
        # Each member has an alert of its own, so the restarts of a rolling restart do not add up.
        expr: max by (job, member, address) (redis_cluster_failing_node)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A member does not answer its peers. Start it, or remove it if it is lost for good."
          runbook: "docs/bad-days.md#a-host-is-lost"
      - alert: ShardkvTransactionStuck
        expr: redis_cross_shard_oldest_lock_milliseconds > 3000
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A transaction across shards keeps keys locked."
          runbook: "docs/bad-days.md#warnings"
      - alert: ShardkvMigrationStuck
        expr: max by (job) (redis_cluster_open_slots) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Slots are open. If no migration is running, run shardkv-admin fix."
          runbook: "docs/bad-days.md#warnings"

  - name: shardkv-risks
    rules:
      - record: job:shardkv_hosts:count
        expr: count by (job) (count by (job, ip) (redis_cluster_voter))
      - alert: ShardkvReplicaCannotTakeOver
        expr: redis_cluster_copy == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The replica has no link, has not caught up, or must not fail over."
          runbook: "docs/bad-days.md#warnings"
      - alert: ShardkvCertificateExpiring
        expr: >-
          redis_tls_server_cert_expires_in_seconds < 14 * 86400
          or redis_tls_client_cert_expires_in_seconds < 14 * 86400
          or redis_tls_ca_cert_expires_in_seconds < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A TLS certificate expires within two weeks. After that, no new link can be made."
          runbook: "docs/bad-days.md#warnings"
      - alert: ShardkvBackupOverdue
        # This suits a nightly backup. A cluster that has never had a backup raises no alert.
        expr: time() - max by (job) (redis_cluster_last_backup_timestamp_seconds > 0) > 26 * 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The last good backup is more than 26 hours old."
          runbook: "docs/bad-days.md#warnings"
      - alert: ShardkvDurabilityDiffers
        expr: min by (job) (redis_durability_quorum) < max by (job) (redis_durability_quorum)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Only some nodes have durability quorum."
          runbook: "docs/bad-days.md#warnings"
      - alert: ShardkvTooFewVoters
        expr: sum by (job) (redis_cluster_voter) < 3 and on (job) redis_slave_info
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Fewer than three voters run, so a failure can stop the cluster."
          runbook: "docs/bad-days.md#warnings"
      - alert: ShardkvHostHasMostVotes
        expr: >-
          2 * sum by (job, ip) (redis_cluster_voter) >= on (job) group_left sum by (job) (redis_cluster_voter)
          and on (job) job:shardkv_hosts:count > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Losing this host stops the cluster. Run shardkv-admin voters --auto."
          runbook: "docs/bad-days.md#warnings"
      - alert: ShardkvHostHasMostNodes
        expr: >-
          2 * count by (job, ip) (redis_cluster_voter) >= on (job) group_left count by (job) (redis_cluster_voter)
          and on (job) job:shardkv_hosts:count > 1
          and on (job) redis_durability_quorum == 1
          unless on (job) min by (job) (redis_cluster_voters_record_sets) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Losing this host leaves too few nodes for durability quorum."
          runbook: "docs/bad-days.md#warnings"
      - alert: ShardkvShardOnOneHost
        expr: >-
          count by (job, shard) (count by (job, shard, ip) (redis_cluster_copy == 1)) == 1
          and on (job) job:shardkv_hosts:count > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "No replica on another host could replace this shard's primary."
          runbook: "docs/bad-days.md#warnings"
