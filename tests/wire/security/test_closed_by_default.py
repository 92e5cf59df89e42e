"""A protection that was asked for is in force, and other hosts and other users of this host stay out."""

import os
import subprocess
import sys

import psutil
import pytest

from tests.support.any_cluster import ask
from tests.support.forks import run_admin, run_node
from tests.support.namespaces import Network, why_not
from tests.support.ports import free_port, free_run_of_ports
from tests.support.processes import Node, wait_for

pytestmark = pytest.mark.wire

MARK = "marked-7f3a"


@pytest.mark.parametrize(
    ("default", "password"),
    [("", "given"), ("user default on nopass ~* &* +@all", "given"), ("user default on >own ~* &* +@all", "own")],
)
def test_no_acl_file_makes_requirepass_void(tmp_path, start_node, default, password):
    (file := tmp_path / "users.acl").write_text(f"user app on >app ~* +@all\n{default}\n")
    node = start_node(requirepass="given", aclfile=str(file))
    for _ in range(2):
        with node.client() as client:
            assert client("GET", "a").code == "NOAUTH"
            client.must("AUTH", password)
            client.must("ACL", "LOAD")


def test_a_password_can_be_added_to_a_rewritten_file(tmp_path):
    (file := tmp_path / "node.conf").write_text("user default on nopass ~* &* +@all -flushall\nrequirepass added\n")
    node = Node(dir=str(tmp_path))
    node.program = (*Node.program, str(file))
    with node, node.client() as client:
        assert client("GET", "a").code == "NOAUTH"
        assert [client("AUTH", "added"), client("FLUSHALL").code] == ["OK", "NOPERM"]


@pytest.mark.extended
@pytest.mark.skipif(bool(why_not()), reason=why_not())
@pytest.mark.parametrize("options", [{}, {"protected_mode": "no"}, {"cluster_auth_secret": "shared"}])
def test_protected_mode_keeps_the_nodes_of_other_hosts_off_the_bus(options):
    ours, neighbour, other = (Node(cluster_enabled="yes", bind="0.0.0.0", save="", **options) for _ in range(3))
    with Network() as network, network.inside("left"), ours, neighbour:
        address = network.address("left")
        ask(neighbour, "CLUSTER", "MEET", address, ours.port)
        wait_for(lambda: b"cluster_known_nodes:2" in ask(ours, "CLUSTER", "INFO"))
        with network.inside("right"), other:
            ask(other, "CLUSTER", "MEET", address, ours.port)
            if options:
                wait_for(lambda: b"cluster_known_nodes:3" in ask(other, "CLUSTER", "INFO"), 30)
            else:
                wait_for(lambda: "cannot join, because this one is in protected mode" in ours.log)


@pytest.mark.extended
def test_a_launcher_shows_others_neither_its_files_nor_its_password_and_up_keeps_that(tmp_path):
    folder, port = tmp_path / "cluster", free_port()
    words = ["launch", "--nodes", "1", "--port", str(port), "--dir", folder, "--detach", "--requirepass", MARK]
    try:
        subprocess.run([sys.executable, "-m", "shardkv_cli.node", *words], check=True, umask=0o022)
        shown = [each.info["cmdline"] or () for each in psutil.process_iter(["cmdline"])]
        assert [line for line in shown if MARK in line] == []
    finally:
        run_admin("down", "--dir", folder).check_returncode()
    modes = {path.name: path.stat().st_mode for path in [folder, *folder.rglob("*")]}
    assert [name for name, mode in modes.items() if mode & 0o007] == []
    assert modes["dump.rdb"] & 0o040


@pytest.mark.extended
def test_a_second_up_without_the_password_is_refused(tmp_path):
    up = ["up", "--detach", "--shards", 1, "--port", free_run_of_ports(3), "--dir", tmp_path]
    try:
        run_admin(*up, REDISCLI_AUTH=MARK).check_returncode()
        run_admin("down", "--dir", tmp_path).check_returncode()
        refused = run_admin(*up)
        assert (refused.returncode, "give --password or REDISCLI_AUTH" in refused.stderr) == (1, True)
        run_admin(*up, "--requirepass", "").check_returncode()
    finally:
        run_admin("down", "--dir", tmp_path)


def test_a_rewritten_file_keeps_its_mode(tmp_path):
    (file := tmp_path / "node.conf").write_text("hz 11\n")
    file.chmod(0o664)
    node = Node(dir=str(tmp_path))
    node.program = (*Node.program, str(file))
    with node:
        ask(node, "CONFIG", "REWRITE")
    assert os.stat(file).st_mode & 0o777 == 0o664


BAD_LINES = [
    *(
        line
        for name in ("requirepass", "masterauth", "cluster-auth-secret", "tls-key-file-pass")
        for line in (f"{name} {MARK} more", f'{name} "{MARK}', f"{name}={MARK}")
    ),
    f"requirepas {MARK}",
    f"user app on >{MARK} +nothing",
    f"user app on >{MARK} (~a",
    f'user app on ">{MARK}',
    f"user app on <{MARK}",
    f"user app on #{MARK}",
    f"replicaof redis://user:{MARK}@127.0.0.1",
    f"rename-command CONFIG {MARK} more",
]


@pytest.mark.extended
@pytest.mark.parametrize("line", BAD_LINES)
def test_the_error_about_a_bad_line_shows_no_secret(tmp_path, line):
    (file := tmp_path / "node.conf").write_text(f"{line}\n")
    runs = [run_node(tmp_path, file), run_node(tmp_path, "--port", free_port(), "--aclfile", file)]
    assert [(each.returncode, MARK in each.stdout + each.stderr) for each in runs] == [(1, False)] * 2, runs


@pytest.mark.parametrize("option", ["requirepass", "cluster-auth-secret", "cluster-auth-secret-accepted"])
def test_a_node_takes_no_placeholder_of_the_manual(tmp_path, start_node, option):
    with start_node().client() as client:
        assert "placeholder" in client("CONFIG", "SET", option, "change-me-too").text
        assert client("CONFIG", "GET", option)[1] == b""
    done = run_node(tmp_path, "--port", free_port(), f"--{option}", "change-me")
    assert (done.returncode, option in done.stderr, "placeholder" in done.stderr) == (1, True, True), done


def test_a_password_that_is_changed_in_a_rewritten_file_is_in_force(tmp_path):
    (file := tmp_path / "node.conf").write_text("requirepass old\n")
    node = Node(dir=str(tmp_path), save="")
    node.program = (*Node.program, str(file))
    with node:
        with node.client() as client:
            assert client.pipeline([("AUTH", "old"), ("CONFIG", "REWRITE")]) == ["OK", "OK"]
        file.write_text(file.read_text().replace('"old"', "new"))
        with node.restart().client() as client:
            assert [client("AUTH", password) == "OK" for password in ("old", "new")] == [False, True]


def test_the_tool_and_the_slow_log_show_no_secret(start_node):
    node = start_node(slowlog_log_slower_than=0)
    done = run_admin("import", f"{node.host}:{node.port}", "--from", f"redis://user:{MARK}/x@127.0.0.1:{free_port()}")
    assert (done.returncode, MARK in done.stdout + done.stderr) == (2, False), done
    with node.client() as client:
        for option in ("tls-alt-key-file-pass", "requirepas", "masterauth"):
            client("CONFIG", "SET", option, MARK)
        assert MARK not in str(client.must("SLOWLOG", "GET", -1))
