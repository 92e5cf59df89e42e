"""The launcher's pure parts, its secret, and how it knows its own processes. No node is started here."""

import json
import os
import signal
import stat
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner
from hypothesis import given
from hypothesis import strategies as st
from shardkv_cli import platforms
from shardkv_cli.exits import Failure
from shardkv_cli.launcher.backoff import Backoff
from shardkv_cli.launcher.launch import launch, plan_for_folder, prepare
from shardkv_cli.launcher.node_files import may_hand_over
from shardkv_cli.launcher.plan import NodeSpec, plan_launch
from shardkv_cli.launcher.processes import Identity, identify, read_record, write_record
from shardkv_cli.launcher.remarks import folder_remarks, memory_remarks
from shardkv_cli.launcher.secret import cluster_secret
from shardkv_cli.launcher.supervise import last_line
from shardkv_cli.node import read_files
from shardkv_cli.planning.newborn import Place, newborn_files
from shardkv_node.app import configure

from shardkv.config import Config, cmdline
from tests.support.production import configuration


def test_the_wait_doubles_up_to_its_limit_while_runs_are_short() -> None:
    backoff = Backoff()
    waits = []
    now = 0.0
    for _ in range(7):
        backoff.started(now)
        now += 5
        waits.append(backoff.crashed(now))
    assert waits == [1, 2, 4, 8, 16, 30, 30]


def test_a_minute_of_health_makes_the_wait_short_again() -> None:
    backoff = Backoff()
    for run, wait in ((1, 1), (59.9, 2), (60, 1), (1, 2)):
        backoff.started(1000)
        assert backoff.crashed(1000 + run) == wait


@given(st.lists(st.floats(0, 200), max_size=50))
def test_the_wait_stays_within_its_bounds(runs: list[float]) -> None:
    backoff = Backoff()
    for run in runs:
        backoff.started(7)
        assert 1 <= backoff.crashed(7 + run) <= 30


def configured(node: NodeSpec) -> Config:
    """The options that a node would start with."""
    words = node.words[node.words.index("--include") - 1 :]
    return configure(cmdline.parse(words), read_file=read_files, read_stdin=str)[0]


def test_each_node_gets_its_own_port_and_folder_and_the_options_of_all(tmp_path: Path) -> None:
    plan = plan_launch(2, 7000, tmp_path, ("--maxmemory", "100mb", "--save", ""), ("run-node",))
    home = tmp_path / "7001"
    assert plan.nodes[1].words == (
        *("run-node", str(home / "node.conf"), "--include", str(tmp_path / "launch.conf")),
        *("--port", "7001", "--dir", str(home)),
    )
    prepare(plan)
    config = configured(plan.nodes[1])
    assert (config.port, config.maxmemory, config.save, config.cluster_enabled) == (7001, 100 * 2**20, (), True)
    assert [node.probe.port for node in plan.nodes] == [7000, 7001]


def test_further_ports_count_up_as_the_first_ones_do(tmp_path: Path) -> None:
    plan = plan_launch(3, 7000, tmp_path, ("--metrics-port", "9121", "--TLS-PORT", "0", "--hz", "20"), ("run-node",))
    prepare(plan)
    ports = [(config.metrics_port, config.tls_port, config.hz) for config in map(configured, plan.nodes)]
    assert ports == [(port, 0, 20) for port in (9121, 9122, 9123)]


@pytest.mark.parametrize(
    ("options", "host"),
    [
        ((), "127.0.0.1"),
        (("--bind", "10.0.0.5", "--save", ""), "10.0.0.5"),
        (("--bind", "10.0.0.5", "-127.0.0.1"), "127.0.0.1"),
        (("--bind", "*"), "127.0.0.1"),
        (("--bind", "::"), "::1"),
    ],
)
def test_nodes_are_looked_for_where_they_listen(options: tuple[str, ...], host: str) -> None:
    assert plan_launch(1, 7000, Path(), options).nodes[0].probe.host == host


@pytest.mark.parametrize(
    ("words", "text"),
    [
        (["--port", "65000"], "no room for the bus"),
        (["--nodes", "0"], "range"),
        (["stray"], "stray cannot be read: No such file"),
        (["/"], "cannot be read: Is a directory"),
        (["-x"], "neither an option"),
        (["--port", "0"], "need a tls-port"),
        (["--tls-port", "many"], "tls-port"),
        (["--nodes", "3", "--metrics-port", "7002"], "would both be 7002"),
        (["--cluster-auth-secret", "x"], "process list"),
        (["--pidfile", "pid"], "cannot be given to all nodes"),
    ],
)
def test_a_launch_that_cannot_be_is_a_usage_error(words: list[str], text: str) -> None:
    result = CliRunner().invoke(launch, words)
    assert result.exit_code == 2
    assert text in result.stderr


def test_a_dry_run_is_a_plan_and_makes_nothing(tmp_path: Path) -> None:
    words = ["--nodes", "3", "--dir", str(tmp_path / "new"), "--dry-run", "--appendonly", "yes"]
    told = json.loads(CliRunner().invoke(launch, [*words, "--json"]).stdout)
    assert [(node["port"], node["bus_port"]) for node in told["nodes"]] == [(7000, 17000), (7001, 17001), (7002, 17002)]
    assert told["options"] == ["--appendonly", "yes"]
    assert CliRunner().invoke(launch, words).stdout.count("shardkv_cli.node") == 3
    assert not (tmp_path / "new").exists()


def test_the_secret_is_made_once_and_only_its_owner_can_read_it(tmp_path: Path) -> None:
    secret = cluster_secret(tmp_path)
    assert len(secret) == 64
    assert cluster_secret(tmp_path) == secret
    assert stat.S_IMODE((tmp_path / "cluster-secret").stat().st_mode) == 0o600
    (tmp_path / "cluster-secret").write_text(f"{secret}\r\n", encoding="utf-16")  # copied by hand from another host
    assert cluster_secret(tmp_path) == secret


def test_nodes_get_the_other_nodes_of_their_host_as_seeds(tmp_path: Path) -> None:
    prepare(plan_launch(2, 7000, tmp_path, ("--bind", "::1")))
    assert "cluster-seeds [::1]:7000 [::1]:7001\n" in (tmp_path / "launch.conf").read_text()


def test_each_secret_is_in_one_private_file_also_in_the_folder_of_an_earlier_release(tmp_path: Path) -> None:
    secret, home = cluster_secret(tmp_path), tmp_path / "7000"
    home.mkdir()
    (home / "launch.conf").write_text(f"cluster-auth-secret {secret}\n")
    (home / "node.conf").write_text(f'# Generated by CONFIG REWRITE\ncluster-auth-secret {secret}\nrequirepass "p w"\n')
    (tmp_path / "node-options").write_text("--requirepass 'p w'\n")
    plan = plan_launch(2, 7000, tmp_path, ("--requirepass", "p w"))
    prepare(plan)
    for text, name in ((secret, "cluster-secret"), ("p w", "launch.conf")):
        assert [path for path in tmp_path.rglob("*") if path.is_file() and text in path.read_text()] == [
            tmp_path / name
        ]
        assert stat.S_IMODE((tmp_path / name).stat().st_mode) == 0o600
        assert all(text not in word for word in plan.nodes[0].words)
    config = configured(plan.nodes[0])
    assert (config.requirepass, config.cluster_auth_secret_file) == (b"p w", str(tmp_path / "cluster-secret"))


def test_a_launch_keeps_what_a_node_has_saved_but_not_what_an_earlier_release_has_launched(tmp_path: Path) -> None:
    plan, home = plan_launch(1, 7000, tmp_path, ()), tmp_path / "7000"
    home.mkdir()
    (home / "node.conf").write_text("cluster-auth-secret old\ncluster-seeds a:1\nrequirepass dropped\n")
    prepare(plan)
    assert "dropped" not in (home / "node.conf").read_text()
    with (home / "node.conf").open("a") as file:
        file.write("cluster-node-timeout 9000\nuser default on nopass\n")
    prepare(plan, "requirepass new\n")
    config = configured(plan.nodes[0])
    assert (config.cluster_node_timeout, config.user, config.requirepass) == (9000, (), b"new")


def test_a_secret_that_others_could_read_is_refused(tmp_path: Path) -> None:
    cluster_secret(tmp_path)
    (tmp_path / "cluster-secret").chmod(0o640)
    with pytest.raises(Failure, match="mode 0640"):
        cluster_secret(tmp_path)


@pytest.mark.parametrize("text", ["", "two words", "one\ntwo\nthree"])
def test_a_file_that_holds_no_secret_is_refused(tmp_path: Path, text: str) -> None:
    cluster_secret(tmp_path)
    (tmp_path / "cluster-secret").write_text(text)
    with pytest.raises(Failure, match="does not hold a cluster secret"):
        cluster_secret(tmp_path)


def test_a_secret_behind_a_link_is_refused(tmp_path: Path) -> None:
    (tmp_path / "cluster-secret").symlink_to("/etc/hostname")
    with pytest.raises(Failure, match="cannot be read"):
        cluster_secret(tmp_path)


@pytest.mark.skipif(sys.platform != "linux", reason="it needs /proc")
def test_a_process_is_identified_where_proc_has_only_processes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """systemd's ``ProcSubset=pid`` hides /proc/stat, which has the time of the boot."""
    pid, usual = os.getpid(), identify(os.getpid())
    (tmp_path / str(pid)).symlink_to(f"/proc/{pid}")
    monkeypatch.setattr("psutil.PROCFS_PATH", str(tmp_path))
    assert identify(pid) == usual is not None


def test_a_process_is_identified_by_pid_and_start_time_so_no_other_is_signalled() -> None:
    with subprocess.Popen([sys.executable, "-c", "import time; time.sleep(60)"]) as child:
        ours = identify(child.pid)
        assert ours is not None
        assert ours.alive
        stranger = Identity(child.pid, ours.started + "1")
        assert not stranger.send(signal.SIGKILL)
        assert child.poll() is None
        assert ours.send(signal.SIGKILL)
        child.wait(10)
        assert not ours.alive
        assert not ours.send(signal.SIGKILL)


def test_a_launcher_leaves_word_of_itself_and_its_nodes(tmp_path: Path) -> None:
    assert read_record(tmp_path) is None
    write_record(tmp_path, [(7000, os.getpid())])
    record = read_record(tmp_path)
    assert record is not None
    assert record.launcher == identify(os.getpid())
    assert record.ports == [7000]
    (tmp_path / "launch.json").write_text('{"pid": 1}')
    assert read_record(tmp_path) is None


def test_the_last_line_of_a_node_is_from_its_latest_run(tmp_path: Path) -> None:
    log = tmp_path / "node.log"
    log.write_text("old news\n")
    (tmp_path / "node.out").write_text("*** FATAL\nBad directive\n\n")
    assert last_line(tmp_path, len("old news\n")) == "Bad directive"
    log.write_text("old news\nFailed listening on port 7000\n")
    assert last_line(tmp_path, len("old news\n")) == "Failed listening on port 7000"
    assert last_line(tmp_path / "nowhere", 0) == ""


@pytest.mark.parametrize(
    ("options", "is_short"),
    [
        ((), True),
        (("--bind", "127.0.0.1", "--requirepass", "x"), True),
        (("--requirepass", "x"), False),
        (("--protected-mode", "no"), False),
        (("--bind", "10.0.0.1"), False),
    ],
)
def test_launch_shortens_the_node_timeout_only_if_no_other_host_can_join(
    options: tuple[str, ...], is_short: bool, tmp_path: Path
) -> None:
    for plan in (plan_launch(1, 7000, tmp_path, ()), plan_launch(1, 7000, tmp_path, options)):
        prepare(plan)
    assert configured(plan.nodes[0]).cluster_node_timeout == (2000 if is_short else 15000)


def launched(folder, *words, nodes=None, port=None):
    """Write the files of a launch, and return the options of its nodes."""
    plan, _ = plan_for_folder(nodes, port, folder, list(map(str, words)), ("run-node",))
    prepare(plan)
    for node in plan.nodes:
        (node.home / "nodes.conf").touch()
    return list(map(configured, plan.nodes))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_each_node_gets_the_next_number_of_every_port_in_the_production_configuration(tmp_path, encoding):
    file = tmp_path / "my node[1].conf"
    file.write_text(
        configuration(tmp_path) + "cluster-announce-tls-port 443\ndaemonize yes\n", encoding, newline="\r\n"
    )
    for nodes in (launched(tmp_path, file, nodes=3), launched(tmp_path)):
        ports = [(c.port, c.tls_port, c.endpoint_port, c.metrics_port, c.cluster_announce_tls_port) for c in nodes]
        assert ports == [(0, 7000 + n, 6379 + n, 9121 + n, 443 + n) for n in range(3)]
        assert {(c.cluster_auth_secret, c.cluster_auth_secret_file, c.daemonize) for c in nodes} == {
            (b"first-secret", "", False)
        }
    assert not (tmp_path / "cluster-secret").exists()


def test_a_second_launch_keeps_the_nodes_and_the_options_and_reads_the_file_again(tmp_path):
    file = tmp_path / "node.conf"
    file.write_text(f"port 8000\nhz 11\nmaxclients 50\ndir {tmp_path}\n")
    launched(None, file, "--requirepass", "x", "--hz", 12, nodes=5, port=9000)
    file.write_text("port 8000\nhz 11\nmaxclients 60\n")
    nodes = [(c.port, c.requirepass, c.hz, c.maxclients) for c in launched(tmp_path)]
    assert nodes == [(9000 + n, b"x", 12, 60) for n in range(5)]
    assert "not started: 9003, 9004" in next(folder_remarks(plan_launch(3, 9000, tmp_path, ())))
    file.unlink()
    with pytest.raises(ValueError, match="cannot be read"):
        launched(tmp_path)


def test_launch_refuses_to_drop_the_password_that_up_has_given(tmp_path):
    prepare(plan_launch(1, 7000, tmp_path, ()), "requirepass x\n")
    with pytest.raises(Failure, match="last ran with a password"):
        launched(tmp_path)
    assert launched(tmp_path, "--requirepass", "")[0].requirepass == b""


def test_a_secret_that_the_folder_has_used_stays_in_force_with_a_warning(tmp_path):
    launched(tmp_path, nodes=1)
    (file := tmp_path / "node.conf").write_text("cluster-auth-secret another\n")
    assert launched(tmp_path, file)[0].cluster_auth_secret_file == str(tmp_path / "cluster-secret")
    assert "delete that file" in next(folder_remarks(plan_launch(1, None, tmp_path, (), file=file)))


def test_the_launcher_warns_if_its_nodes_may_need_more_memory_than_the_host_has(tmp_path):
    plan = plan_launch(3, None, tmp_path, (), file=Path(__file__).parents[2] / "examples/node.conf")
    [need] = memory_remarks(plan, 16 * 2**30)
    assert "9,516 MB together" in need  # three times the example of docs/sizing.md
    assert "has only 8,192 MB" in list(memory_remarks(plan, 8 * 2**30))[1]


@pytest.mark.parametrize(("hosts", "expected"), [("123", [True, False, False]), ("111", [False] * 3)])
def test_only_a_primary_with_a_replica_on_another_host_gets_a_turn_to_stop(tmp_path, hosts, expected):
    assert not may_hand_over(tmp_path)
    places = [Place(str(number) * 40, f"10.0.0.{host}", 7000 + number) for number, host in enumerate(hosts)]
    for text, gets_turn in zip(newborn_files(places, 1), expected, strict=True):
        (tmp_path / "nodes.conf").write_text(text)
        assert may_hand_over(tmp_path) == gets_turn


@pytest.mark.parametrize(
    ("group", "files", "cores"),
    [
        ("0::/", {"cpu.max": "250000 100000"}, 2),
        ("0::/", {"cpu.max": "max 100000"}, 64),
        ("0::/pod/node", {"pod/cpu.max": "50000 100000", "pod/node/cpu.max": "400000 100000"}, 1),
        ("3:cpu,cpuacct:/hidden", {"cpu/cpu.cfs_quota_us": "300000", "cpu/cpu.cfs_period_us": "100000"}, 3),
        ("3:cpu,cpuacct:/", {"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, 64),
    ],
)
def test_the_cores_are_limited_by_the_quota_of_a_container(group, files, cores, tmp_path, monkeypatch):
    for name, text in {"self/cgroup": group, **files}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    monkeypatch.setattr(platforms, "_PROC", tmp_path)
    monkeypatch.setattr(platforms, "_CGROUPS", tmp_path)
    monkeypatch.setattr("os.sched_getaffinity", lambda pid: range(64), raising=False)
    assert platforms.cores() == cores
