"""``launch`` on each of three hosts and ``create-cluster`` give a production cluster, as docs/deploying.md says."""

import json
import signal
import socket
import sys
from pathlib import Path

import pytest
import redis
import trio
from click.testing import CliRunner
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.client import connect
from shardkv_cli.commands import members
from shardkv_cli.survey.asking import read_linked

from tests.projects.clients.libraries import LIBRARIES
from tests.support.forks import run_admin
from tests.support.launched import GROWING, LAUNCH, Launched
from tests.support.manual import ROOT, blocks
from tests.support.ports import free_port
from tests.support.processes import wait_for
from tests.support.production import PAGE
from tests.support.voters import place

pytestmark = pytest.mark.wire


def add_host(cluster, ip, nodes=3):
    # A machine that runs tests may be too busy for the manual's node timeout.
    return cluster.add_host(
        ip, f"bind {ip}\nbind-source-addr {ip}\ncluster-node-timeout 4000\nrepl-diskless-sync-delay 0\n", nodes=nodes
    )


@pytest.fixture
def cluster(tmp_path):
    with Launched(tmp_path) as cluster:
        for ip in ("127.0.0.1", "127.0.0.2", "127.0.0.3"):
            add_host(cluster, ip)
        cluster.follow_certificates()
        cluster.start(*cluster.hosts)
        yield cluster


def assert_endpoints_serve(cluster, hosts):
    """redis-py verifies the address in the certificate."""
    files = {"ssl_ca_certs": "ca.crt", "ssl_certfile": "client.crt", "ssl_keyfile": "client.key"}
    tls = {name: str(cluster.folder / file) for name, file in files.items()} | {"ssl_check_hostname": True}
    for host in hosts:
        with redis.Redis(host.ip, cluster.port + 5, password=cluster.password, ssl=True, **tls) as endpoint:
            assert endpoint.get("greeting") == b"hello"


def voting_hosts(cluster):
    voters = json.loads(cluster.admin("voters", cluster.seed, "--json"))["voters"]
    return {voter["address"].split(":")[0]: voter["id"] for voter in voters}


def test_the_commands_of_the_manual_give_three_shards_with_a_copy_and_a_voter_on_each_host(cluster):
    assert cluster.create().endswith("all 9 nodes agree. OK")
    ips = [host.ip for host in cluster.hosts]
    assert [sorted(node.split(":")[0] for node in shard) for shard in cluster.shards()] == [ips] * 3
    assert sorted(voting_hosts(cluster)) == ips
    assert "warning" not in cluster.wait_until_healthy()
    assert "may need 26,412 MB together" in cluster.hosts[0].output
    with cluster.connect(cluster.hosts[1].nodes[2]) as client:
        assert client.must("CONFIG", "GET", "port") == [b"port", b"0"]
    assert_endpoints_serve(cluster, cluster.hosts)


@pytest.mark.extended
def test_the_commands_of_the_manual_give_one_shard_that_grows_to_three(tmp_path):
    with Launched(tmp_path) as cluster:
        hosts = [add_host(cluster, f"127.0.0.{number}", nodes=1) for number in (1, 2, 3)]
        cluster.follow_certificates()
        cluster.start(*hosts)
        assert cluster.create().endswith("all 3 nodes agree. OK")
        assert "may need 8,804 MB" in hosts[0].output
        application = cluster.localized(*blocks(PAGE, "python"))
        assert cluster.run(sys.executable, "-c", application) == "b'hello'"
        cluster.follow(blocks(PAGE, "text", "## Alerts")[0])
        user, crontab = blocks(PAGE, "text", "## The nightly backup")[:2]
        cluster.follow(user)
        *variables, job = crontab.replace("/etc/shardkv", ".").splitlines()
        job = job.partition("/usr/local/bin/")[2].replace("/var/backups/shardkv", "backups")
        cluster.run("bash", "-ec", cluster.localized(" ".join([*variables, job])))
        [backup] = (tmp_path / "backups").glob("*/nodes.json")
        assert "monitor" in backup.with_name("shared-config.json").read_text()
        cluster.follow(f"shardkv-admin restore 10.0.0.1:7000 {backup.parent}")
        for host in hosts:
            host.stop()
            host.nodes = [f"{host.ip}:{cluster.port + number}" for number in range(3)]
            cluster.start(host)
            cluster.wait_until_healthy()
        cluster.follow(blocks(GROWING, "text", "## From one shard to three")[1])
        assert [len(shard) for shard in cluster.shards()] == [3, 3, 3]
        assert cluster.run(sys.executable, "-c", application) == "b'hello'"


@pytest.mark.extended
def test_the_clients_of_the_manual_connect_and_its_fourth_host_comes_and_goes(cluster):
    def assert_spread_over(hosts):
        assert "warning" not in cluster.wait_until_healthy()
        assert [cluster.primaries_on(host) for host in hosts] == [1] * len(hosts)
        assert [len({node.split(":")[0] for node in shard}) for shard in cluster.shards()] == [3] * len(hosts)
        assert cluster.run(sys.executable, "-c", python) == "b'hello'"
        assert_endpoints_serve(cluster, hosts)

    python, javascript = (cluster.localized(*blocks("docs/clients.md", kind)) for kind in ("python", "js"))
    add, remove = blocks(GROWING, "text", "## Adding and removing a host")
    modules = LIBRARIES["ioredis"](Path(sys.prefix)).environment["NODE_PATH"]
    cluster.create()
    assert cluster.run("env", f"NODE_PATH={modules}", "node", "--no-warnings", "-e", javascript) == "hello"
    cluster.start(add_host(cluster, "127.0.0.4"))
    cluster.follow(add)
    assert_spread_over(cluster.hosts)
    before = cluster.full_syncs()
    cluster.follow(remove)
    assert_spread_over(cluster.hosts[:3])
    assert max((cluster.full_syncs() - before).values()) == 1


@pytest.mark.extended
def test_a_rebooted_cluster_survives_its_busiest_host_and_redis_cli_removes_a_voter(cluster):
    cluster.create()
    first = cluster.hosts[0]
    first.stop(signal.SIGINT)
    assert cluster.primaries_on(first) == 0
    cluster.start(first)
    assert (
        f"has 2 of 3 primaries (run shardkv-admin failover {cluster.seed} --spread --tls"
        in cluster.wait_until_healthy()
    )

    busiest = max(cluster.hosts, key=cluster.primaries_on)
    busiest.kill()
    for key in "abc":
        wait_for(lambda key=key: cluster.redis_cli("-c", "-p", cluster.port, "set", key, 1) == "OK", 60)
    cluster.start(busiest)
    cluster.wait_until_healthy()

    voter = voting_hosts(cluster)[busiest.ip]
    cluster.redis_cli("--cluster", "del-node", cluster.seed, voter)
    assert voting_hosts(cluster)[busiest.ip] != voter
    assert "1 shard(s) have fewer than the 2 replica(s)" in cluster.wait_until_healthy()
    [removed] = set(busiest.nodes).difference(*cluster.shards())
    with cluster.connect(removed) as client:
        client.must("CLUSTER", "RESET", "HARD")  # its id is banned for a minute
    cluster.admin("add-node", removed, cluster.seed, "--replica", "--yes")
    cluster.wait_until_healthy()

    cluster.admin("failover", cluster.seed, "--spread", "--yes")
    assert [cluster.primaries_on(host) for host in cluster.hosts] == [1, 1, 1]
    assert "warning" not in cluster.wait_until_healthy()
    assert "All 16384 slots covered" in cluster.redis_cli("--cluster", "check", cluster.seed)
    wait_for(lambda: cluster.admin("top", cluster.seed, "--once").count(" 2/2 ") == 3, 60)
    wait_for(lambda: cluster.admin("check", cluster.seed, "--data"), 120, "check passes")


def test_the_unit_runs_the_command_of_the_manual_with_the_restrictions_of_a_node():
    launcher, node = ((ROOT / f"examples/systemd/{name}.service").read_text() for name in ("shardkv", "shardkv-node@"))
    assert f"ExecStart=/usr/local/bin/{LAUNCH}" in launcher
    assert launcher.endswith(node[node.index("NoNewPrivileges") :])


def test_nodes_that_cannot_work_together_are_left_as_they_were(cluster_nodes):
    def refusal(*words):
        done = run_admin(*words, "--yes")
        assert done.returncode == 1
        return " ".join(done.stderr.split())

    nodes = cluster_nodes(3, cluster_auth_secret="first-secret")
    [odd] = cluster_nodes(1, cluster_auth_secret="other-secret")
    cause = f"the cluster-auth-secret of {place(odd)} is not that of"
    said = refusal("create-cluster", *map(place, (*nodes, odd)))
    assert (cause in said, "nothing was changed" in said, "other-secret" in said) == (True, True, False)

    with nodes[0].client() as client:
        client.must("CONFIG", "SET", "cluster-announce-bus-port", closed := free_port())
        said = refusal("create-cluster", *map(place, nodes), "--wait", 0.5)
        client.must("CONFIG", "SET", "cluster-announce-bus-port", 0)
    assert f"the bus port {closed} of {place(nodes[0])} cannot be reached from here" in said
    assert "the nodes were reset" in said

    assert run_admin("create-cluster", *map(place, nodes), "--yes").returncode == 0
    assert cause in refusal("add-node", place(odd), place(nodes[0]))


def test_create_cluster_names_the_blocked_port_of_a_primary_that_holds_its_replies(cluster_nodes):
    options = {"durability": "quorum", "cluster_node_timeout": 60_000}
    nodes = cluster_nodes(2, **options) + cluster_nodes(1, cluster_announce_bus_port=(closed := free_port()), **options)
    said = " ".join(run_admin("create-cluster", *map(place, nodes), "--wait", 1, "--yes").stderr.split())
    assert f"{place(nodes[2])} (bus port {closed})" in said
    assert "the nodes were reset" in said


def test_a_node_that_the_cluster_cannot_reach_is_reset_and_can_be_added_later(cluster_nodes, monkeypatch):
    nodes = cluster_nodes(3, cluster_node_timeout=4000)
    [new] = cluster_nodes(1, cluster_announce_bus_port=(closed := free_port()))
    assert run_admin("create-cluster", *map(place, nodes), "--yes").returncode == 0
    words = [place(new), place(nodes[0]), "--replica", "--yes"]
    monkeypatch.setattr(members, "MEET_SECONDS", 0.5)
    said = " ".join(CliRunner().invoke(members.add_node, words).output.split())
    assert f"{place(new)} (bus port {closed})" in said
    assert "the node was reset" in said
    with nodes[0].client() as client:
        assert b"handshake" not in client.must("CLUSTER", "NODES")
    with new.client() as client:
        assert len(client.must("CLUSTER", "NODES").splitlines()) == 1
        client.must("CONFIG", "SET", "cluster-announce-bus-port", 0)
        done = run_admin("add-node", *words)
        assert done.returncode == 0, done.stderr
        assert client.must("ROLE")[0] == b"slave"


def test_a_member_whose_bus_port_is_silent_does_not_count_as_linked(cluster_nodes):
    async def count_linked():
        async with connect(Address(node.host, node.port), Access()) as client:
            return len(await read_linked(client))

    node, other = cluster_nodes(2, cluster_node_timeout=60_000)
    with node.client() as client:
        client.must("CLUSTER", "MEET", other.host, other.port)
        wait_for(lambda: trio.run(count_linked) == 2)
    other.kill()
    with socket.create_server((other.host, other.port + 10_000)) as silent:
        silent.settimeout(20)
        with silent.accept()[0]:
            assert trio.run(count_linked) == 1
