"""Fills a node's report from its INFO and CLUSTER INFO, one topic at a time. No I/O."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from shardkv.cluster.failover.position import Position
from shardkv.cluster.phases import Phase
from shardkv.cluster.quorum.agreement import Cause, NoQuorum
from shardkv.persist.losses import Persistence

from ..address import Address
from ..server_texts import reason_in
from .reports import AnsweringNode
from .view import keys_in, parse_info

_EXPIRY = re.compile(r"^tls_(\w+)_cert_expires_in_seconds:(-?[1-9]\d*)", re.MULTILINE)  # Valkey has 0 for none
_FOLLOWER = re.compile(r"^slave\d+:ip=([^,]+),port=([1-9]\d*),state=online", re.MULTILINE)
_PHASES = {phase.value: phase for phase in Phase}
_CAUSES = {cause.value: cause for cause in Cause}
_PERSISTENCES = {way.value: way for way in Persistence}
_FORMER = re.compile(r"(\w+)=([^,]+):(\d+)")


def with_info(node: AnsweringNode, text: str) -> AnsweringNode:
    """Return the report with all that this reply to INFO says."""
    facts = parse_info(text)
    for add in (_with_load, _with_durability, _with_readiness, _with_copy):
        node = add(node, facts)
    return _with_replication(_with_setup(node, facts, text), facts, text)


def with_cluster_info(node: AnsweringNode, text: str) -> AnsweringNode:
    """The same for CLUSTER INFO."""
    info = parse_info(text)
    return replace(
        node,
        cluster_state=info.get("cluster_state"),
        doubts=tuple(re.findall(r"([\d-]+)=(\w+)", info.get("cluster_slots_in_doubt", ""))),
        voters_record_sets=info.get("cluster_voters_record_sets") == "1",
    )


def former_addresses(facts: Mapping[str, str]) -> dict[str, Address]:
    """By ID, where the nodes were whose addresses others have taken."""
    found = _FORMER.findall(facts.get("shardkv_former_addresses", ""))
    return {node: Address(host, int(port)) for node, host, port in found}


def _with_setup(node: AnsweringNode, facts: Mapping[str, str], text: str) -> AnsweringNode:
    return replace(
        node,
        version=version_in(facts),
        data_plane=facts.get("shardkv_data_plane"),
        modules=frozenset(re.findall(r"^module:name=([^,]+)", text, re.MULTILINE)),
        endpoint_port=int(facts.get("endpoint_port", "0")),
        zone=facts.get("availability_zone", ""),
        certificates=tuple((kind, int(seconds)) for kind, seconds in _EXPIRY.findall(text)),
        certificate_problem=facts.get("tls_cert_problem", ""),
        wanted_replicas=int(facts.get("shardkv_wanted_replicas", "0")),
        host_change=facts.get("shardkv_host_change", ""),
        given_up=frozenset(_listed(facts, "shardkv_given_up_nodes")),
    )


def _with_load(node: AnsweringNode, facts: Mapping[str, str]) -> AnsweringNode:
    return replace(
        node,
        keys=keys_in(facts),
        memory=int(facts.get("used_memory", "0")),
        is_full=_is_full(facts),
        operations=int(facts.get("instantaneous_ops_per_sec", "0")),
        oldest_lock_ms=int(facts.get("cross_shard_oldest_lock_ms", "0")),
        awaited_slot=int(facts.get("cross_shard_awaited_slot", "-1")),
    )


def _with_replication(node: AnsweringNode, facts: Mapping[str, str], text: str) -> AnsweringNode:
    return replace(
        node,
        offset=int(facts.get("slave_repl_offset", facts.get("master_repl_offset", "0"))),
        linked=facts.get("master_link_status", "up") == "up",
        copying=facts.get("master_sync_in_progress") == "1",
        good_replicas=int(facts["min_slaves_good_slaves"]) if "min_slaves_good_slaves" in facts else None,
        followers=tuple(Address(host, int(port)) for host, port in _FOLLOWER.findall(text)),
    )


def _with_durability(node: AnsweringNode, facts: Mapping[str, str]) -> AnsweringNode:
    return replace(
        node,
        quorum=facts.get("durability") == "quorum",
        no_quorum=no_quorum_in(facts),
        persistence=_PERSISTENCES.get(facts.get("shardkv_persistence", "")),
        history_since=int(facts["shardkv_history_since"]) if "shardkv_history_since" in facts else None,
        durability=facts.get("durability_state"),
        in_sync=tuple(awaited_in(facts)),
        outside_set=facts.get("durability_in_sync") == "0",
        may_be_forced=facts.get("durability_may_be_forced") == "1",
        standby=facts.get("durability_standby") == "1",
    )


def no_quorum_in(facts: Mapping[str, str]) -> NoQuorum | None:
    """Why a node lacks ``durability quorum``, if its INFO says so."""
    cause = _CAUSES.get(facts.get("shardkv_no_quorum_code", ""))
    return None if cause is None else NoQuorum(cause, facts.get("shardkv_no_quorum_because", ""))


def _with_readiness(node: AnsweringNode, facts: Mapping[str, str]) -> AnsweringNode:
    reason = reason_in(facts)
    return replace(
        node,
        phase=_PHASES.get(facts.get("shardkv_phase", "")),
        not_ready=reason,
        not_ready_code=reason.code,
        not_ready_nodes=reason.nodes,
        save_failed=facts.get("rdb_last_bgsave_status") == "err",
        nodes_conf_error=facts.get("shardkv_nodes_conf_error", ""),
    )


def _with_copy(node: AnsweringNode, facts: Mapping[str, str]) -> AnsweringNode:
    """Whether its data are a current copy of its shard."""
    return replace(
        node,
        last_write=_last_write(facts),
        has_rolled_back_primary="shardkv_primary_rolled_back" in facts,
        has_data_of_another_shard="shardkv_data_of_another_shard" in facts,
        no_copy_because=facts.get("shardkv_no_copy_because", ""),
        refuses_full_sync="shardkv_refuses_full_sync" in facts,
        is_replaced="shardkv_replaced_primary" in facts,
        replaced_data=_listed(facts, "shardkv_replaced_data"),
    )


def _listed(facts: Mapping[str, str], name: str) -> tuple[str, ...]:
    return tuple(filter(None, facts.get(name, "").split(",")))


def _last_write(facts: Mapping[str, str]) -> Position | None:
    found = re.match(r"term=(\d+),epoch=(\d+),offset=(\d+)", facts.get("shardkv_last_write", ""))
    return None if found is None else Position(int(found[2]), int(found[3]), term=int(found[1]))


def _is_full(facts: Mapping[str, str]) -> bool:
    used = int(facts.get("used_memory", "0")) - int(facts.get("mem_not_counted_for_evict", "0"))
    policy = facts.get("maxmemory_policy", "")
    has_ttls = any(re.search(r",expires=[1-9]", value) for name, value in facts.items() if name.startswith("db"))
    may_evict = policy.startswith("allkeys") or (policy.startswith("volatile") and has_ttls)
    return 0 < int(facts.get("maxmemory", "0")) < used and not may_evict


def version_in(facts: Mapping[str, str]) -> str | None:
    """A node's version, from its INFO."""
    others = (f"{name} {facts[f'{name}_version']}" for name in ("valkey", "redis") if f"{name}_version" in facts)
    return facts.get("shardkv_version") or next(others, None)


def awaited_in(facts: Mapping[str, str]) -> Iterator[str]:
    """The nodes whose copies a primary waits for before it answers, by its INFO."""
    for name, value in facts.items():
        if name.startswith("durability_copy"):
            yield value.partition(",")[0].removeprefix("node=")
