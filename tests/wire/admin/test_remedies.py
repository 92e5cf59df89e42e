"""Each problem that ``check`` can report goes away with the command that it prints."""

import os
import re
import shlex
from datetime import UTC, datetime
from itertools import chain

import pytest
from shardkv_cli.advice.remedies import REMEDIES
from shardkv_cli.survey.view import parse_nodes

from tests.support.certificates import Authority
from tests.support.forks import run_admin
from tests.support.manual import ROOT
from tests.support.ports import free_port, free_run_of_ports
from tests.support.processes import wait_for
from tests.support.voters import admin, place
from tests.support.wire import Client
from tests.wire.admin.curing import ask, assert_cured, assert_healthy, printed, refusal, run

pytestmark = [pytest.mark.wire, pytest.mark.extended]

LIBRARY = "#!lua name=library\nredis.register_function('one', function() return 1 end)"


@pytest.fixture
def create(cluster_nodes):
    """Makes a cluster of three nodes."""

    def create(*words, **options):
        nodes = cluster_nodes(3, **{"cluster_node_timeout": 2000, "repl_diskless_sync_delay": 0} | options)
        admin("create-cluster", *map(place, nodes), *words, "--yes")
        return nodes

    return create


def wait_until_suspected(nodes, count):
    for node in nodes:
        wait_for(lambda node=node: ask(node, "CLUSTER", "NODES").count(b",fail") == count, 60)


def test_every_kind_of_problem_has_a_remedy():
    """The findings of stale_nodes.py and outdated_nodes.py come with theirs."""
    paths = (ROOT / "cli/shardkv_cli/advice").glob("*.py")
    source = "".join(path.read_text() for path in paths if path.stem not in ("stale_nodes", "outdated_nodes"))
    kinds = set(re.findall(r'Finding\(\s*"([a-z-]+)"(?!.*serious=False)', source))
    assert kinds | {"durability", "not-ready"} == set(REMEDIES)


def test_problems_of_slots_and_members_go(create):
    first, second, third = create(cluster_node_timeout=4000)
    ask(second, "CLUSTER", "DELSLOTSRANGE", 6000, 8999)
    assert_cured(first, "uncovered state")
    ask(first, "CLUSTER", "SETSLOT", 0, "MIGRATING", ask(second, "CLUSTER", "MYID"))
    assert_cured(first, "open-slot")
    ask(first, "FUNCTION", "LOAD", LIBRARY)
    assert_cured(first, "definitions")
    [own] = (line.slots for line in parse_nodes(ask(third, "CLUSTER", "NODES").decode()) if line.myself)
    ask(first, "CLUSTER", "BUMPEPOCH")  # so that it keeps slot 0
    with third.client() as client:
        client.pipeline([("CLUSTER", "RESET"), ("CLUSTER", "ADDSLOTSRANGE", 0, 0, *chain(*own))])
    assert_cured(first, "conflict disagreement")


def test_problems_of_primaries_that_refuse_writes_go(create):
    first, second, _ = create(save="3600 1", enable_protected_configs="yes")
    ask(second, "CONFIG", "SET", "maxmemory", 1)
    assert_cured(first, "refuses-writes", meanings={"BYTES": "1gb"})
    (obstacle := second.folder / "blocked.rdb").mkdir()
    ask(second, "CONFIG", "SET", "dbfilename", obstacle.name)
    ask(second, "BGSAVE")
    command = printed(first, "not-ready")
    assert "cannot write to its disk" in refusal("reshard", place(first), "--to", place(second), "--slots", 1)
    obstacle.rmdir()
    run(command)
    assert_healthy(first)


def test_problems_of_replicas_go(create, cluster_nodes):
    port = free_run_of_ports(3)
    primary, replica, other = create("--replicas", 2, "--endpoint-port", port, cluster_node_timeout=15_000)
    ask(other, "CONFIG", "SET", "endpoint-port", 0)
    assert_cured(primary, "endpoint", meanings={"FREE_PORT": free_port()})

    ask(replica, "CONFIG", "SET", "replica-read-only", "no")
    with Client(replica.host, port + 10_001) as client:
        client.must("SET", "extra", 1)
    assert_cured(primary, "data", "--data")

    ask(primary, "ACL", "SETUSER", "default", "-sync")
    command = printed(primary, "not-compared", "--data")
    ask(primary, "ACL", "SETUSER", "default", "+sync")
    run(command)

    ask(other, "CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
    ask(other, "CLIENT", "KILL", "TYPE", "master")
    assert_cured(primary, "unlinked")

    [new] = cluster_nodes(1, endpoint_port=free_port())
    ask(primary, "CONFIG", "SET", "min-replicas-to-write", 2)
    assert_cured(primary, "refuses-writes", meanings={"NEW_HOST:PORT": place(new)})

    for number in range(40):
        ask(primary, "SET", number, os.urandom(500_000))
    ask(primary, "CONFIG", "SET", "rdb-key-save-delay", 1_000_000)
    ask(replica, "CLUSTER", "RESYNC")
    command = printed(primary, "copying")
    ask(primary, "CONFIG", "SET", "rdb-key-save-delay", 0)
    ask(primary, "CLIENT", "KILL", "TYPE", "replica")  # the slow snapshot ends at its next write
    run(command)


def test_a_script_that_keeps_keys_locked_is_ended(create):
    first, second, _ = create("--single-endpoint", cluster_node_timeout=15_000, busy_reply_threshold=50)
    with first.client() as client:
        client.send("EVAL", "redis.call('set', KEYS[2], 1) while true do end", 2, "b", "a")
        assert_cured(second, "transaction")


def test_an_expired_certificate_is_replaced(create, tmp_path):
    authority, (node, *_) = Authority(tmp_path), create()
    files = authority.issue(
        "old", not_before=datetime(2001, 1, 1, tzinfo=UTC), not_after=datetime(2002, 1, 1, tzinfo=UTC)
    )
    node.kill()
    node.options |= {"tls-port": free_port(), "tls-replication": "yes", "tls-ca-cert-file": str(authority.file)}
    node.options |= {"tls-cert-file": str(files[0]), "tls-key-file": str(files[1])}
    node.start()
    assert_cured(
        node, "certificate", meanings=dict(zip(("CERT_FILE", "KEY_FILE"), authority.issue("new"), strict=True))
    )


@pytest.mark.parametrize("quorum", [False, pytest.param(True, marks=pytest.mark.long)])
def test_the_slots_of_a_lost_shard_are_given_up_in_ranges(create, quorum):
    first, second, lost = create(durability="quorum" if quorum else "local")
    if quorum:
        admin("voters", place(first), "--auto", "--yes")
    ask(first, "SET", "b", "stays")
    lost.kill()
    wait_until_suspected([first, second], 1)
    assert "--give-up-lost-slots" in refusal("fix", place(first))
    assert "--give-up-lost-slots" in refusal("remove-node", place(first), place(lost))
    assert_cured(first, "unreachable failing state")
    lines = parse_nodes(ask(first, "CLUSTER", "NODES").decode())
    assert [(line.slot_count, len(line.slots)) for line in lines] == [(8192, 2)] * 2
    assert ask(first, "GET", "b") == b"stays"


def test_slots_are_not_given_up_before_their_owner_counts_as_failed(create):
    first, _, silent = create(cluster_node_timeout=600_000)
    silent.kill()
    assert "as failed (nothing was changed)" in refusal("fix", place(first), "--give-up-lost-slots")
    assert "as failed (nothing was" in refusal("recover", place(first), "--give-up", silent.host, "--wait", 0.1)


def test_the_last_node_of_a_shard_is_led_back_into_service(create):
    primary, *lost = create("--replicas", 2, durability="quorum")
    for node in lost:
        node.kill()
    wait_until_suspected([primary], 2)
    assert_cured(primary, "durability")


def test_a_replica_outside_the_in_sync_set_needs_a_takeover(cluster_nodes):
    options = {"durability": "quorum", "cluster_node_timeout": 3000, "repl_diskless_sync_delay": 0}
    primary, replica, witness = cluster_nodes(3, **options)
    admin("create-cluster", place(primary), place(replica), "--replicas", 1, "--witness", place(witness), "--yes")
    ask(replica, "CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
    ask(replica, "CLIENT", "KILL", "TYPE", "master")
    wait_for(lambda: b"durability_in_sync:0" in ask(replica, "INFO", "replication"), 60)
    primary.kill()
    wait_until_suspected([replica, witness], 1)
    said = refusal("failover", place(witness), place(replica), "--force")
    assert ("not in the in-sync set" in said, "loses the acknowledged writes" in said) == (True, True)
    for words in (["remove-node", place(witness), place(replica)], ["resync", place(replica)]):
        assert "may have the only copy" in refusal(*words)
        run(shlex.join(["shardkv-admin", *words, "--allow-data-loss", "--dry-run"]))
    assert_cured(witness, "unreachable unlinked")


def test_nodes_without_config_get_slots_only_once_they_have_a_replica(create, cluster_nodes):
    options = {"rename_command": ["CONFIG", ""], "min_replicas_to_write": 1, "repl_diskless_sync_delay": 0}
    first, *_ = create("--replicas", 2, cluster_node_timeout=15_000, **options)
    wait_for(lambda: ask(first, "FUNCTION", "LOAD", LIBRARY))
    new, replica = cluster_nodes(2, **options)
    advice = " ".join(run_admin("add-node", place(new), place(first), "--yes").stdout.split())
    assert "would refuse writes" in refusal("rebalance", place(first), "--use-empty")
    run(advice.rpartition(": ")[2], {"NEW_HOST:PORT": place(replica)})
    wait_for(lambda: b"min_slaves_good_slaves:1" in ask(new, "INFO", "replication"), 60)
    ask(first, "ACL", "SETUSER", "default", "-cluster|migrateslots")
    assert "this needs CLUSTER MIGRATESLOTS" in refusal("rebalance", place(first), "--use-empty")
    ask(first, "ACL", "SETUSER", "default", "+cluster|migrateslots")
    admin("rebalance", place(first), "--use-empty", "--yes")
    assert_healthy(first)
    assert (ask(new, "SET", "b", 1), ask(new, "FCALL", "one", 0)) == ("OK", 1)


def test_a_failed_reshard_says_how_many_slots_are_left(create):
    first, second, third = create()
    ask(second, "CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
    said = refusal("reshard", place(first), "--to", place(third), "--slots", 10)
    assert "5 of 10 slots were moved: move the rest with --slots 5" in said
