"""The image under podman does what docs/containers.md says."""

import os
import time
from pathlib import Path

import pytest

from tests.containers.building import IMAGE, SLIM_IMAGE
from tests.containers.tools import PATIENCE, attempt, run
from tests.support.certificates import Authority
from tests.support.ports import free_port
from tests.support.processes import wait_for
from tests.support.production import configuration
from tests.support.wire import Client

pytestmark = pytest.mark.usefixtures("podman")


class Container:
    """A running container whose port 6379 is published on ``port``."""

    def __init__(self, *words: object) -> None:
        self.port = free_port()
        published = ("--publish", f"127.0.0.1:{self.port}:6379", "--env", "ALLOW_EMPTY_PASSWORD=yes")
        self.id = run("podman", "run", "--detach", *published, *words)
        wait_for(lambda: "Ready to accept" in self.log or self.inspect("Running") != "true", PATIENCE, "a start")
        assert "Ready to accept" in self.log, self.log

    @property
    def log(self) -> str:
        done = attempt("podman", "logs", self.id)
        return done.stdout + done.stderr

    def inspect(self, field: str) -> str:
        return run("podman", "inspect", "--format", f"{{{{.State.{field}}}}}", self.id)

    def client(self) -> Client:
        return Client("127.0.0.1", self.port)

    def is_healthy(self) -> bool:
        return attempt("podman", "healthcheck", "run", self.id).returncode == 0

    def stop(self) -> int:
        """Returns the exit code."""
        run("podman", "stop", "--time", 60, self.id)
        return int(self.inspect("ExitCode"))


@pytest.mark.parametrize("image", [IMAGE, SLIM_IMAGE])
def test_the_data_outlive_their_container_in_a_folder_that_root_has_made(image: str, tmp_path: Path) -> None:
    tmp_path.chmod(0o755)
    for value in (None, b"here"):
        container = Container("--volume", f"{tmp_path}:/data", image)
        with container.client() as client:
            assert client.must("GET", "k") == value
            client.must("SET", "k", "here")
            assert b"shardkv_data_plane:compiled" in client.must("INFO", "server")
        status = run("podman", "exec", container.id, "cat", "/proc/1/status")
        assert "Uid:\t999\t999\t999\t999" in status
        assert "CapEff:\t0000000000000000" in status
        assert container.is_healthy()
        assert "cannot write" not in container.log
        assert container.stop() == 0
    assert (tmp_path / "dump.rdb").stat().st_uid == 999


def test_a_node_without_a_password_refuses_clients_outside_its_container() -> None:
    with Container("--env", "ALLOW_EMPTY_PASSWORD=", IMAGE).client() as client:
        assert client.read().code == "DENIED"


def test_only_the_full_image_has_the_tools_of_redis() -> None:
    container = Container(IMAGE)
    assert run("podman", "exec", container.id, "redis-cli", "ping") == "PONG"
    assert attempt("podman", "run", SLIM_IMAGE, "redis-cli", "--version").returncode == 127


@pytest.mark.parametrize(
    "words",
    [
        (IMAGE, "--requirepass", "secret"),
        (IMAGE, "sh", "-c", "exec redis-server --requirepass secret"),
        ("--env", "REDIS_ARGS=--requirepass secret", IMAGE),
        ("--user", "999:999", "--cap-drop", "ALL", "--read-only", IMAGE, "redis-server", "--requirepass", "secret"),
    ],
    ids=["options", "a shell", "a variable", "locked down"],
)
def test_the_usual_ways_to_start_redis_give_a_healthy_node_that_stops_cleanly(words: tuple[str, ...]) -> None:
    container = Container(*words)
    with container.client() as client:
        assert client("PING").code == "NOAUTH"
        client.must("AUTH", "secret")
    assert container.is_healthy()
    assert container.stop() == 0
    assert "DB saved on disk" in container.log


@pytest.mark.parametrize("options", [("--user", "1000"), ()], ids=["another user", "a read-only volume"])
def test_a_node_that_cannot_write_to_its_folder_says_so(options: tuple[str, ...], tmp_path: Path) -> None:
    tmp_path.chmod(0o755)
    container = Container(*options, "--volume", f"{tmp_path}:/data:{'rw' if options else 'ro'}", IMAGE)
    assert "cannot write to /data" in container.log


def test_a_container_that_cannot_leave_root_does_not_start() -> None:
    done = attempt("podman", "run", "--cap-drop", "ALL", IMAGE)
    assert (done.returncode, "--user 999:999" in done.stderr) == (1, True)


@pytest.mark.parametrize("delay", [0, 0.05, 0.1, 0.2, 0.4, 0.8])
def test_a_container_stops_at_any_moment_of_its_start(delay: float) -> None:
    id = run("podman", "run", "--detach", "--network", "none", IMAGE)
    time.sleep(delay)
    run("podman", "stop", "--time", 30, id)
    assert run("podman", "wait", id) == "0"


@pytest.mark.parametrize("protocol", ["TLSv1.2", "TLSv1.3"])
def test_the_health_check_works_in_the_production_configuration(protocol: str, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    authority.issue("node")[0].rename(tmp_path / "node.crt")
    authority.file.rename(tmp_path / "ca.crt")
    (tmp_path / "7000.conf").write_text(configuration("/etc/shardkv"))
    for path in (tmp_path, *tmp_path.iterdir()):
        os.chown(path, 999, 999)
    settings = ("--env", "SHARDKV_PORT=7000", "--env", "SHARDKV_TLS=1", "--volume", f"{tmp_path}:/etc/shardkv:ro")
    container = Container(*settings, IMAGE, "/etc/shardkv/7000.conf", "--tls-protocols", protocol)
    assert container.is_healthy()
    run("podman", "kill", "--signal", "STOP", container.id)
    assert not container.is_healthy()


def test_the_image_has_msgspec_and_compiles_no_source_at_a_start() -> None:
    imports = "import msgspec, ssl, shardkv_node.app, shardkv_node.cluster.cluster, shardkv_cli.admin"
    said = attempt("podman", "run", "--user", "999", SLIM_IMAGE, "python3", "-v", "-c", imports)
    assert said.returncode == 0, said.stderr[-1000:]
    loaded = [line for line in said.stderr.splitlines() if line.startswith("# code object from")]
    assert len(loaded) > 300
    assert [line for line in loaded if not line.endswith(".pyc'")] == []
