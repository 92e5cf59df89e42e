"""Options and users that belong to the cluster, on real nodes."""

import stat
from contextlib import ExitStack

import pytest

from tests.support.endpoints import Front
from tests.support.forks import run_admin
from tests.support.processes import Node, wait_for
from tests.support.replication import link_is_up
from tests.support.wire import Client

pytestmark = pytest.mark.wire


def own(node, *words, password=None):
    """The reply on a node's own port."""
    with Client(node.host, node.port) as client:
        if password:
            client("AUTH", password)
        return client(*words)


def place(node):
    return f"{node.host}:{node.port}"


def said(*words):
    done = run_admin(*words)
    return " ".join((done.stdout + done.stderr).split())


def test_changes_on_the_endpoint_reach_every_node_and_survive_restarts():
    with Front(maxmemory="1gb") as front:
        here, away = front.replicas
        away.kill()
        with Client(front.host, front.endpoint_ports[1]) as client:
            assert "belongs to each node" in client("CONFIG", "SET", "hz", 12, "appendonly", "yes").text
            assert [client("CONFIG", "GET", name)[1] for name in ("hz", "appendonly")] == [b"10", b"no"]
            client.must("CONFIG", "SET", "maxmemory", "2gb", "requirepass", "new")
            client.must("ACL", "SETUSER", "app", "on", ">its", "~app:*", "+get", "(~other +set)")
            client.must("ACL", "SETUSER", "gone", "on")
            assert client("ACL", "DELUSER", "gone", "never") == 1
            assert "Error in ACL SETUSER" in client("ACL", "SETUSER", "app", "nonsense").text
            assert client.pipeline([("MULTI",), ("CONFIG", "SET", "hz", 11), ("EXEC",)])[-1] == ["OK"]
            client.must("CONFIG", "SET", "timeout", 500)
            users = client("ACL", "LIST")

        def has_all(node):
            options = [own(node, "CONFIG", "GET", name, password="new") for name in ("maxmemory", "hz", "timeout")]
            wanted = [[b"maxmemory", b"%d" % 2**31], [b"hz", b"11"], [b"timeout", b"500"]]
            return options == wanted and own(node, "ACL", "LIST", password="new") == users

        assert has_all(here)
        file = here.folder / "nodes.conf.shared"
        assert stat.S_IMODE(file.stat().st_mode) == 0o600
        assert "new" not in file.read_text()

        away.start()  # it knows neither the password nor that there is one
        wait_for(lambda: has_all(away))
        with Client(away.host, away.port) as client:
            client.must("AUTH", "new")
            wait_for(lambda: link_is_up(client))
        assert own(front, "_SHARED", file.read_bytes(), password="new").code == "NOPERM"
        for node in (here, away, front):
            node.kill()
        front.options["requirepass"] = "ignored"
        Node.start(front)
        assert "requirepass is not in force: the cluster defines" in front.log
        assert has_all(front)
        assert "the cluster's value overrides this node's" in front.log


@pytest.mark.extended
def test_the_admin_changes_the_cluster_and_check_names_what_differs():
    options = {"cluster_enabled": "yes", "requirepass": "old", "masterauth": "old", "durability": "quorum"}
    with ExitStack() as stack:
        nodes = [stack.enter_context(Node(**options)) for _ in range(3)]
        new = stack.enter_context(Node(**options | {"durability": "local"}))
        first, login = place(nodes[0]), ("--password", "old")
        assert "is ready" in said("create-cluster", *map(place, nodes), "--yes", *login)
        assert "No option or user" in said("config", *login, first)
        assert "Changed on all nodes" in said("config", *login, first, "setuser", "app", "on", "+@all", "-@dangerous")
        assert "belongs to each node" in said("config", *login, first, "set", "port", 1)
        assert "could not log in to each other" in said("config", *login, first, "set", "requirepass", "new")
        assert own(nodes[0], "PING", password="old") == "PONG"

        assert "takes over durability" in said("add-node", place(new), first, "--replica", "--yes", *login)
        wait_for(lambda: b"app" in own(new, "ACL", "USERS", password="old"))
        wait_for(lambda: "durability quorum user app" in said("config", *login, first))

        own(new, "ACL", "DELUSER", "app", password="old")
        own(new, "CONFIG", "SET", "durability", "local", password="old")
        report = said("check", first, *login)
        assert f"but local on {place(new)}" in report
        assert f"missing or different on {place(new)}" in report
        said("config", *login, first, "set", "durability", "quorum")
        said("config", *login, first, "setuser", "app")
        assert "shardkv-admin config" not in said("check", first, *login)

        said("config", *login, first, "forgetuser", "app")
        assert "does not belong to the cluster" in said("config", *login, first, "forget", "hz")
        new.restart()
        assert own(new, "ACL", "USERS", password="old") == [b"default"]
        assert own(new, "CONFIG", "GET", "durability", password="old")[1] == b"quorum"
        stored = (new.folder / "nodes.conf.shared").read_bytes()
        wait_for(lambda: own(new, "CLUSTER", "RESET", password="old") == "OK")  # It is refused during a full sync.
        assert "belongs to no cluster" in own(new, "_SHARED", stored, password="old").text
        assert not (new.folder / "nodes.conf.shared").exists()

        said("config", *login, place(new), "setuser", "tester", "on")
        for remedy in (lambda: own(new, "CLUSTER", "RESET", password="old"), new.restart):
            assert "of another cluster: user tester" in said("add-node", place(new), first, "--yes", *login)
            remedy()
        assert own(new, "ACL", "USERS", password="old") == [b"default"]


def test_a_node_that_was_away_loads_its_users_and_brings_back_no_old_password(cluster_nodes, tmp_path):
    file = tmp_path / "users.acl"
    file.write_text("user app on >old ~* +get\n")
    here, away = cluster_nodes(2, aclfile=str(file), cluster_auth_secret="nodes")

    def change(node, *words):
        with node.client() as client:
            assert client.pipeline([("CLUSTER", "SHARE"), words]) == ["OK", "OK"]

    own(here, "CLUSTER", "MEET", away.host, away.port)
    wait_for(lambda: all(own(node, "CLUSTER", "NODES").count(b"master") == 2 for node in (here, away)), 30)
    for node in (away, here):
        node.restart()  # saves nodes.conf
    away.kill()
    change(here, "ACL", "SETUSER", "app", "resetpass", ">new")
    here.kill()
    file.write_text("user app on >old ~* +get\nuser other on >its\n")
    change(away.start(), "ACL", "LOAD")
    here.start()
    wait_for(lambda: own(here, "CLUSTER", "SHARED") == own(away, "CLUSTER", "SHARED"), 30)
    for node in (here, away):
        assert [own(node, "AUTH", "app", password) == "OK" for password in ("old", "new")] == [False, True]
        assert b"other" in own(node, "ACL", "USERS")


def test_deleted_users_are_forgotten_unless_a_node_is_down_or_has_them_in_its_file(tmp_path):
    def deleted(node):
        reply = own(node, "CLUSTER", "SHARED")
        return reply[reply.index(b"deleted-users") + 1]

    def is_short_after_a_change():
        client.must("CONFIG", "SET", "hz", 11)
        return all(len(deleted(node)) == 26 for node in (front, here, away))

    (tmp_path / "users").write_text("user filed on >secret\n")
    with Front(aclfile=str(tmp_path / "users")) as front, front.replicas[0].client() as client:
        here, away = front.replicas
        client.must("CLUSTER", "SHARE")
        client.must("ACL", "SETUSER", "leaked", "on")
        file = away.folder / "nodes.conf.shared"
        old_content = file.read_bytes()
        away.kill()
        client.must("ACL", "DELUSER", "filed", "leaked")
        client.must("ACL", "DELUSER", *range(100))
        assert len(deleted(here)) == 102
        away.start()
        wait_for(is_short_after_a_change)
        assert {b"filed", b"leaked"}.intersection(deleted(here)) == {b"filed"}

        away.kill()
        file.write_bytes(old_content)
        away.start()
        wait_for(lambda: own(away, "ACL", "USERS") == [b"default"])
        assert own(here, "ACL", "USERS") == [b"default"]
