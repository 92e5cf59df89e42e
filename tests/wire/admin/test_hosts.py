"""add-host and remove-host with the default durability. A host is a loopback address."""

import json
import socket
from contextlib import ExitStack

import pytest
import redis
from click.testing import CliRunner
from shardkv_cli.admin import main
from shardkv_cli.hosts import change as host_change
from shardkv_cli.hosts import commands as host_commands
from shardkv_cli.keeping import execution

from tests.support.forks import run_admin
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.wire.admin.curing import ask

pytestmark = [pytest.mark.wire, pytest.mark.extended]

KEYS = {f"key:{number}": b"x" * 20_000 for number in range(300)}


class Hosts:
    """Nodes by the number of their host."""

    def __init__(self, stack):
        self.stack, self.nodes = stack, {}

    def start(self, number, count, **options):
        """Start nodes, and return their addresses."""
        ip = f"127.0.0.{number}"
        options |= {"cluster_enabled": "yes", "cluster_node_timeout": 3000, "repl_diskless_sync_delay": 0, "save": ""}
        self.nodes[number] = [Node(bind=ip, bind_source_addr=ip, **options) for _ in range(count)]
        for node in self.nodes[number]:
            node.host = ip
            self.stack.enter_context(node)
        return self.places(number)

    def places(self, number):
        return [f"{node.host}:{node.port}" for node in self.nodes[number]]

    def create(self, hosts, count, replicas, **options):
        """Make a cluster with the keys, and return the address of its first node."""
        places = [place for number in range(1, hosts + 1) for place in self.start(number, count, **options)]
        admin("create-cluster", *places, "--replicas", replicas)
        with redis.RedisCluster.from_url(f"redis://{places[0]}") as client:
            client.mset_nonatomic(KEYS)
        return places[0]


@pytest.fixture
def hosts(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with ExitStack() as stack:
        yield Hosts(stack)


def admin(*words, code=0):
    done = CliRunner().invoke(main, [*map(str, words), "--yes", "--json"], catch_exceptions=False)
    assert done.exit_code == code, done.output
    return json.loads(done.stdout)


def refusal(*words):
    error = admin(*words, code=1)["error"]
    assert "nothing was changed" in error
    return error


def assert_sound(seed, shards, nodes):
    report = json.loads(run_admin("check", seed, "--data", "--json").stdout)
    assert report["problems"] == []
    assert report["warnings"] == [] or shards == nodes  # it warns of a cluster without replicas
    slots = [node["slot_count"] for node in report["nodes"] if node["slots"]]
    assert (len(slots), len(report["nodes"]), max(slots) - min(slots) <= 1) == (shards, nodes, True)
    with redis.RedisCluster.from_url(f"redis://{seed}") as client:
        assert client.mget_nonatomic(list(KEYS)) == list(KEYS.values())


def test_a_dead_host_is_replaced_unless_the_plan_does_not_fit(hosts):
    seed = hosts.create(3, 1, 2)
    replace = ["add-host", *hosts.start(4, 1, maxmemory="4mb"), hosts.places(2)[0], "--replace", "127.0.0.1"]
    assert "do not fit" in refusal(*replace)
    ask(hosts.nodes[4][0], "CONFIG", "SET", "maxmemory", 0)
    assert "a failover needs 3" in refusal("remove-host", seed, "127.0.0.3")
    assert "none of the cluster's hosts" in refusal("remove-host", seed, "127.0.0.9")
    assert "belongs to no cluster" in refusal("add-host", seed, *hosts.places(4))
    assert "are too few" in refusal("add-host", *hosts.places(2), seed, "--replace", "127.0.0.3")
    with hosts.nodes[1][0].client() as client:
        client.must("CLIENT", "SETNAME", "shardkv-keeper")
        assert "stop it first" in refusal(*replace)
        client.must("ACL", "SETUSER", "default", "-cluster|forget")
        assert "needs CLUSTER FORGET" in refusal(*replace)
        client.must("ACL", "SETUSER", "default", "+@all")
    assert_sound(seed, 1, 3)
    hosts.nodes[1][0].kill()
    assert "the failed nodes" in refusal("remove-host", *hosts.places(2), "127.0.0.3")
    assert admin(*replace)["replicas"] == 2
    assert_sound(*hosts.places(4), 1, 3)
    assert admin(*replace)["result"] == "nothing to do"


@pytest.mark.long
def test_a_host_that_has_lost_its_disk_replaces_itself(hosts):
    seed = hosts.create(3, 2, 1)
    for node in hosts.nodes[3]:
        node.kill()
        for file in node.folder.glob("nodes.conf*"):
            file.unlink()
        node.start()
    admin("add-host", *hosts.places(3), seed, "--replace", "127.0.0.3")
    assert_sound(seed, 3, 6)


@pytest.mark.long
def test_a_dead_host_is_removed_from_nodes_without_config(hosts):
    seed = hosts.create(4, 2, 1, rename_command=["CONFIG", ""], cluster_allow_replica_migration="no")
    for node in hosts.nodes[4]:
        node.kill()
    admin("remove-host", seed, "127.0.0.4")
    assert_sound(seed, 3, 6)


@pytest.mark.long
@pytest.mark.parametrize("replicas", [0, 1])
def test_commands_that_are_interrupted_after_every_step_finish(hosts, monkeypatch, replicas):
    """A node that leaves is also abandoned between its reset and the moment at which the others forget it."""
    forget, abandoned = execution.forget_everywhere, set()

    async def carry_out(*arguments):
        await execution.carry_out(*arguments)
        raise KeyboardInterrupt

    async def forget_at_second_try(seen, node, access):
        if node not in abandoned:
            abandoned.add(node)
            raise KeyboardInterrupt
        await forget(seen, node, access)

    def repeat(*words):
        for _ in range(30):
            done = CliRunner().invoke(main, [*words, "--yes"], catch_exceptions=False)
            if "Aborted!" not in done.output:
                break
        assert done.exit_code == 0, done.output

    monkeypatch.setattr(host_change, "carry_out", carry_out)
    monkeypatch.setattr(execution, "forget_everywhere", forget_at_second_try)
    seed, size = hosts.create(3, replicas + 1, replicas), replicas + 1
    repeat("add-host", *hosts.start(4, size), seed)
    assert_sound(seed, 4, 4 * size)
    repeat("remove-host", seed, "127.0.0.1")
    assert_sound(seed := hosts.places(2)[0], 3, 3 * size)
    repeat("add-host", *hosts.places(1), seed, "--replace", "127.0.0.3")
    assert_sound(seed, 3, 3 * size)


def test_of_two_operators_who_each_remove_a_host_one_is_stopped(hosts, monkeypatch):
    def remove_another(*_, **__):
        assert run_admin("remove-host", seed, "127.0.0.3", "--yes").returncode == 0

    seed = hosts.create(4, 1, 1)
    monkeypatch.setattr(host_commands, "confirmed", remove_another)
    assert "1 other node(s) have left" in admin("remove-host", seed, "127.0.0.4", code=1)["error"]
    assert_sound(seed, 1, 3)


@pytest.mark.long
@pytest.mark.parametrize(
    ("option", "value", "reason"),
    [
        ("cluster-host-change", "-127.0.0.3", "another change of hosts has begun"),
        ("cluster-replicas", 2, "cluster-replicas has changed"),
        ("min-replicas-to-write", 2, "min-replicas-to-write is 2"),
    ],
)
def test_a_change_of_hosts_stops_between_two_steps_if_its_plan_no_longer_holds(
    hosts, monkeypatch, option, value, reason
):
    async def carry_out(*arguments):
        await execution.carry_out(*arguments)
        assert run_admin("config", seed, "set", option, value).returncode == 0

    seed = hosts.create(4, 1, 1)
    monkeypatch.setattr(host_change, "carry_out", carry_out)
    assert reason in admin("remove-host", seed, "127.0.0.4", code=1)["error"]
    monkeypatch.setattr(host_change, "carry_out", execution.carry_out)
    admin("remove-host", seed, "127.0.0.4", "--replicas", 2)
    assert len(ask(hosts.nodes[1][0], "CLUSTER", "NODES").splitlines()) == 3


@pytest.mark.long
def test_small_hosts_that_come_one_by_one_make_a_shard_within_the_clusters_maxmemory(hosts):
    seed = hosts.create(3, 1, 2)
    assert run_admin("config", seed, "set", "maxmemory", "1gb").returncode == 0
    for number in (4, 5, 6):
        assert admin("add-host", *hosts.start(number, 1, maxmemory="4mb"), seed)["replicas"] == 2
    assert_sound(seed, 2, 6)


def test_a_larger_host_replaces_one_whose_node_then_redirects_until_it_joins_again(hosts):
    def is_endpoint_open():
        with socket.socket() as probe:
            return probe.connect_ex((old.host, port)) == 0

    options = {"durability": "quorum", "cluster_proxy": "yes", "endpoint_port": (port := free_port())}
    hosts.create(3, 1, 2, **options)
    [old], [seed] = hosts.nodes[1], hosts.places(2)
    new = hosts.start(4, 1, **options) + hosts.start(4, 1, **options | {"endpoint_port": free_port()})
    with old.client() as client:
        done = admin("add-host", *new, seed, "--replace", old.host)
        assert client("GET", "a").text == f"MOVED 15495 {done['shards'][0]['primary']}"
    assert not is_endpoint_open()
    admin("add-host", *hosts.places(1), seed, "--replace", "127.0.0.3")
    wait_for(is_endpoint_open, 60)
    assert_sound(seed, 1, 4)


@pytest.mark.long
@pytest.mark.parametrize("durability", ["local", "quorum"])
def test_recover_gives_up_a_shard_without_a_copy_only_on_request(hosts, durability):
    seed = hosts.create(3, 2, 1, durability=durability)
    wait_for(lambda: sum(ask(node, "DBSIZE") for nodes in hosts.nodes.values() for node in nodes) == 2 * len(KEYS), 60)
    kept = [ask(node, "DBSIZE") for node in hosts.nodes[1]]
    for node in hosts.nodes[2] + hosts.nodes[3]:
        node.kill()
    words = ["recover", seed, "--give-up", "127.0.0.2", "--give-up", "127.0.0.3"]
    assert "all nodes of 127.0.0.1 answer" in refusal(*words, "--give-up", "127.0.0.1")
    assert "1 shard(s) have no copy left" in refusal(*words)
    admin(*words, "--give-up-lost-slots")
    assert run_admin("check", seed).returncode == 0
    assert [ask(node, "DBSIZE") for node in hosts.nodes[1]] == kept
