"""compose.yaml under podman-compose."""

import pytest
from redis import RedisCluster

from tests.containers.tools import EXAMPLES, PATIENCE, attempt, run, work_folder
from tests.support.processes import wait_for


@pytest.mark.usefixtures("podman")
def test_the_cluster_is_formed_once_and_serves_clients_outside(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHARDKV_PASSWORD", "for clients")
    compose = (work_folder() / "compose/bin/podman-compose", "--in-pod", "false")
    compose += ("--file", EXAMPLES / "containers/compose.yaml")
    check = ("podman", "exec", "containers_node-0_1", "shardkv-admin", "check", "172.30.70.10:7000")
    for starts in (1, 2):
        run(*compose, "up", "--detach", "--no-build")
        assert run("podman", "wait", "containers_create_1") == "0", attempt("podman", "logs", "containers_create_1")
        wait_for(lambda: run(*check), PATIENCE, "the cluster is healthy")
        with RedisCluster("localhost", 7000, password="for clients") as client:
            assert (len(client.get_primaries()), len(client.get_replicas())) == (3, 3)
            assert [client.incr(f"key:{number}") for number in range(100)] == [starts] * 100
        for number in range(6):
            run("podman", "healthcheck", "run", f"containers_node-{number}_1")
        run(*compose, "down")
