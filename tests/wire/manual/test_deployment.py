"""Quick checks of what examples/ has for containers and systemd. ``make containers`` runs it with the real tools."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from shardkv.config import Config, cmdline
from shardkv.config.conffile import read
from tests.support.certificates import Authority
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.production import configuration

pytestmark = pytest.mark.wire

EXAMPLES = Path(__file__).parents[3] / "examples"
CONTAINERS = EXAMPLES / "containers"
UNIT = EXAMPLES / "systemd" / "shardkv-node@.service"


def test_the_units_command_on_the_example_configuration_takes_only_the_operators_password(tmp_path: Path) -> None:
    text = (EXAMPLES / "node.conf").read_text()
    config = Config()
    config.load(list(read(re.sub(r"^# (?=[a-z-]+ \d+$)", "", text, flags=re.M), "node.conf", lambda _: [])))
    assert (config.port, config.endpoint_port, config.shown(Config.bind)) == (7000, 6379, "0.0.0.0 -::")
    assert config.is_default(Config.dir)

    copy = tmp_path / "7000.conf"
    copy.write_text(text.replace("change-me-too", "a-secret").replace("change-me", "a-password"))
    [command] = re.findall(r"^ExecStart=\S+ (.*)$", UNIT.read_text().replace("%i", "7000"), re.M)
    node = Node(bind="127.0.0.1")  # its port and folder override the unit's
    node.program = (*Node.program, *command.replace("/etc/shardkv", str(tmp_path)).split())
    with node, node.client() as client:
        assert client("AUTH", "change-me").code == "WRONGPASS"
        assert client("AUTH", "a-password") == "OK"
        assert b"aof_enabled:1" in client.must("INFO")
        assert b"cluster_known_nodes:1" in client.must("CLUSTER", "INFO")


def test_the_examples_have_the_backlog_of_production_and_the_memory_limit_of_the_sizing_page() -> None:
    def configured(text: str) -> Config:
        config = Config()
        config.load(list(read(text, "node.conf", lambda _: [])))
        return config

    manifest = (EXAMPLES / "kubernetes/shardkv.yaml").read_text()
    pod = configured("\n".join(map(" ".join, re.findall(r"--(maxmemory|repl-backlog-size), (\w+)", manifest))))
    example, production = configured((EXAMPLES / "node.conf").read_text()), configured(configuration("/etc/shardkv"))
    assert pod.repl_backlog_size == example.repl_backlog_size == production.repl_backlog_size
    assert pod.maxmemory == example.maxmemory
    assert not example.save
    assert not production.save
    limit = re.findall(r"limits: { memory: (\d+)Mi }", manifest)[0]
    assert int(limit) >= 2 * (pod.maxmemory >> 20) + 100 + 2 * 256


def test_one_service_builds_the_image_and_none_pulls_it() -> None:
    text = (CONTAINERS / "compose.yaml").read_text()
    shared, _, services = text.partition("\nservices:\n")
    assert [len(re.findall(r"^ +build:", part, re.M)) for part in (shared, services)] == [0, 1]
    assert re.findall(r"^ +pull_policy: (\w+)", text, re.M) == ["never"]
    assert "pull_policy" in shared


def test_a_pod_serves_until_the_service_has_dropped_it_and_then_has_a_minute_to_stop() -> None:
    node, _, _ = (EXAMPLES / "kubernetes/shardkv.yaml").read_text().partition("- name: join")
    [pause] = re.findall(r'preStop: { exec: { command: \[sleep, "(\d+)"\] } }', node)
    [grace] = re.findall(r"terminationGracePeriodSeconds: (\d+)", node)
    assert 0 < int(pause) <= int(grace) - 60


# ---- the entry point


def started(tmp_path: Path, *words: str, **variables: str) -> list[str]:
    """What the image would run for these arguments. Its programs are stubs that print their command line."""
    for name in ("shardkv-node", "redis-cli"):
        program = tmp_path / name
        program.write_text(f'#!/bin/sh\nprintf "%s\\n" {name} "$@"\n')
        program.chmod(0o755)
    ids = tmp_path / "id"
    ids.write_text("#!/bin/sh\necho 999\n")
    ids.chmod(0o755)
    path = f"{tmp_path}{os.pathsep}{os.environ['PATH']}"
    done = subprocess.run(
        ["sh", str(CONTAINERS / "entrypoint.sh"), *words],
        cwd=tmp_path, env={**os.environ, "PATH": path, **variables},
        capture_output=True, text=True, check=True, timeout=20,
    )  # fmt: skip
    assert not done.stderr
    return done.stdout.splitlines()


@pytest.mark.parametrize(
    ("words", "runs"),
    [
        ("shardkv-node", "shardkv-node"),
        ("--appendonly yes", "shardkv-node --appendonly yes"),
        ("redis-server --port 7000", "shardkv-node --port 7000"),
        ("node.conf --port 7000", "shardkv-node node.conf --port 7000"),
        ("redis-server - --port 7000", "shardkv-node - --port 7000"),
        ("--version", "shardkv-node --version"),
        ("shardkv-node launch --nodes 3", "shardkv-node launch --nodes 3"),
        ("redis-cli -h db ping", "redis-cli -h db ping"),
    ],
)
def test_the_image_takes_what_that_of_redis_takes(words: str, runs: str, tmp_path: Path) -> None:
    assert started(tmp_path, *words.split()) == runs.split()


def test_a_variable_turns_protected_mode_off_unless_an_argument_turns_it_on(tmp_path: Path) -> None:
    found = started(tmp_path, "--protected-mode", "yes", ALLOW_EMPTY_PASSWORD="yes")
    assert found == ["shardkv-node", "--protected-mode", "no", "--protected-mode", "yes"]


def health(port: int, **variables: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, str(CONTAINERS / "shardkv-health")],
        env={**os.environ, "SHARDKV_PORT": str(port), **variables},
        capture_output=True, text=True, check=False, timeout=20,
    )  # fmt: skip


@pytest.mark.parametrize("protocol", ["TLSv1.2", "TLSv1.3"])
def test_a_node_that_asks_for_a_client_certificate_is_healthy(protocol: str, tmp_path: Path) -> None:
    port = free_port()
    with Node(**Authority(tmp_path).options(tls_port=port, tls_protocols=protocol)):
        assert health(port, SHARDKV_TLS="1").returncode == 0
    assert health(port, SHARDKV_TLS="1").returncode == 1


def test_any_answer_is_a_sign_of_health(tmp_path: Path) -> None:
    with Node(save="", requirepass="secret") as node:
        assert health(node.port).returncode == 0
    with Node(save="3600 1", dir=str(tmp_path), shutdown_on_sigterm="nosave") as node, node.client() as client:
        (tmp_path / "dump.rdb").mkdir()  # the snapshot fails, as on a full disk
        client.must("BGSAVE")
        wait_for(lambda: client.raw("PING").startswith(b"-MISCONF"))
        assert health(node.port).returncode == 0
    dead = health(free_port())
    assert dead.returncode == 1
    assert dead.stderr.startswith("no answer: ")


# ---- systemd


@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="needs systemd-analyze")
def test_systemd_understands_the_unit_and_finds_little_exposed(tmp_path: Path) -> None:
    program = tmp_path / "shardkv-node"
    program.write_text("#!/bin/sh\n")
    program.chmod(0o755)
    unit = tmp_path / "shardkv-node@7000.service"
    unit.write_text(UNIT.read_text().replace("/usr/local/bin/shardkv-node", str(program)))
    checked = subprocess.run(
        ["systemd-analyze", "verify", str(unit)], capture_output=True, text=True, check=False, timeout=60
    )
    assert (checked.returncode, checked.stderr) == (0, "")
    judged = subprocess.run(
        ["systemd-analyze", "security", "--offline=yes", "--threshold=15", str(unit)],
        capture_output=True, text=True, check=False, timeout=60,
    )  # fmt: skip
    assert judged.returncode == 0, judged.stdout[-300:]


# ---- compatibility with the images of Redis


@pytest.mark.parametrize(
    ("option", "quoted", "plain"),
    [("save", '""', ""), ("save", "''", ""), ("save", '"60"  1', "60 1"), ("bind", '"127.0.0.1"', "127.0.0.1")],
)
def test_quotes_that_a_compose_file_passes_as_text_are_removed(option: str, quoted: str, plain: str) -> None:
    values = []
    for word in (quoted, plain):
        config = Config()
        config.load(cmdline.parse([f"--{option}", word]).lines)
        values.append(getattr(config, option))
    assert values[0] == values[1] != getattr(Config(), option)


@pytest.mark.parametrize(
    ("words", "runs"),
    [
        ("shardkv-node", "shardkv-node OPTIONS"),
        ("redis-stack-server --port 7000", "shardkv-node OPTIONS --port 7000"),
        ("a.conf --protected-mode yes", "shardkv-node a.conf OPTIONS --protected-mode yes"),
        ("redis-cli ping", "redis-cli ping"),
    ],
)
def test_the_image_reads_the_variables_of_redis_stack(words: str, runs: str, tmp_path: Path) -> None:
    found = started(
        tmp_path, *words.split(), REDIS_ARGS="--requirepass * --appendonly yes", REDISEARCH_ARGS="TIMEOUT 9"
    )
    options = "--loadmodule redisearch.so TIMEOUT 9 --requirepass * --appendonly yes"
    assert found == runs.replace("OPTIONS", options).split()


def test_the_image_refuses_to_launch_without_the_options_of_a_variable(tmp_path: Path) -> None:
    with pytest.raises(subprocess.CalledProcessError) as caught:
        started(tmp_path, "shardkv-node", "launch", REDIS_ARGS="--requirepass secret")
    assert "REDIS_ARGS" in caught.value.stderr


def test_redis_server_in_a_shell_command_starts_a_node(tmp_path: Path) -> None:
    shutil.copy(CONTAINERS / "entrypoint.sh", tmp_path / "entrypoint.sh")
    (tmp_path / "entrypoint.sh").chmod(0o755)
    (tmp_path / "redis-server").symlink_to("entrypoint.sh")
    runs = started(tmp_path, "sh", "-c", "redis-server --requirepass secret")
    assert runs == ["shardkv-node", "--requirepass", "secret"]
