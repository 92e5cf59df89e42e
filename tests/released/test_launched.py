"""The folders of a launched cluster and the backups of 0.5.0 and later releases are opened by today's programs."""

import re
import shutil
from pathlib import Path

import pytest

from tests.released.launched import ARGUMENTS, FOLDER, OPTIONS, READS, RELEASES
from tests.released.write import DATA, PORTS
from tests.support.any_cluster import any_cluster, ask, place
from tests.support.forks import run_admin, run_node
from tests.support.ports import free_run_of_ports
from tests.support.processes import Node, wait_for
from tests.support.wire import Client

pytestmark = [pytest.mark.wire, pytest.mark.parametrize("release", RELEASES)]


def unpack(release: str, folder: Path, first_port: int) -> None:
    """Copy a release's files, with this folder's path and with free ports."""
    shutil.copytree(DATA / release / "launched", folder, dirs_exist_ok=True)
    (folder / "cluster/cluster-secret").chmod(0o600)  # git does not keep the mode.
    moved = {str(port + bus): str(first_port + at + bus) for at, port in enumerate(PORTS) for bus in (0, 10_000)}
    for file in folder.rglob("*.conf"):
        text = re.sub(rf"(?<=[ :@])({'|'.join(moved)})\b", lambda found: moved[found[0]], file.read_text())
        file.write_text(text.replace(FOLDER, str(folder)))
    homes = [(folder / "cluster" / str(port)).rename(folder / f"home-{port}") for port in PORTS]
    for at, home in enumerate(homes):
        home.rename(folder / "cluster" / str(first_port + at))


def test_a_new_launch_finds_the_keys_options_users_and_voters(release: str, tmp_path: Path) -> None:
    port = free_run_of_ports(3)
    unpack(release, tmp_path, port)
    repeated = () if (tmp_path / "redis.conf").exists() else ARGUMENTS
    try:
        done = run_node(tmp_path, "launch", "--dir", "cluster", "--port", port, "--detach", *repeated)
        assert done.returncode == 0, done.stdout + done.stderr
        wait_for(lambda: run_admin("check", f"127.0.0.1:{port}", "--data").returncode == 0, 90)
        assert run_admin("voters", f"127.0.0.1:{port}").stdout.count("127.0.0.1:") == 3
        for each in range(port, port + 3):
            with Client("127.0.0.1", each) as client:
                client.must("READONLY")
                assert {words: client(*words) for words in READS} == READS
                for name, value in (OPTIONS | {"maxmemory": "104857600"}).items():
                    assert client("CONFIG", "GET", name) == [name.encode(), value.encode()]
                assert client("AUTH", "ada", "lovelace") == "OK"
    finally:
        run_admin("down", "--dir", "cluster", "--force", "--wait", 20, folder=tmp_path)


def test_a_backup_is_accepted_and_restored(release: str) -> None:
    backup = DATA / release / "launched" / "backup"
    assert run_admin("check-backup", backup).returncode == 0
    with any_cluster(Node, 1) as cluster:
        done = run_admin("restore", place(cluster.nodes[0]), backup, "--yes")
        assert done.returncode == 0, done.stdout + done.stderr
        assert {words: ask(cluster.nodes[0], *words) for words in READS} == READS
