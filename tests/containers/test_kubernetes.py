"""The manifest with a real API server and controllers, under the Pod Security level ``restricted``."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any, Final

import pytest

from tests.containers.building import IMAGE, SLIM_IMAGE
from tests.containers.kubernetes import Kubelet, Pod, control_plane, get, kubectl
from tests.containers.tools import EXAMPLES, PATIENCE, run
from tests.support.processes import wait_for
from tests.support.wire import Client

PASSWORD: Final = "for clients"
PODS: Final = ["kv-0", "kv-1", "kv-2"]
_namespaces = (f"test-{number}" for number in count())


@pytest.fixture(scope="module")
def _control_plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch, control_plane(tmp_path_factory.mktemp("control"), patch.setenv):
        yield


@pytest.fixture
def kubelet(_control_plane: None, podman: None, tmp_path: Path) -> Iterator[Kubelet]:
    """The manifest is applied in a new namespace, and its pods serve."""
    namespace = next(_namespaces)
    kubectl("create", "namespace", namespace)
    kubectl(
        "label",
        "namespace",
        namespace,
        *(f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")),
    )
    kubectl("config", "set-context", "--current", "--namespace", namespace)
    kubectl("create", "secret", "generic", "kv", f"--from-literal=password={PASSWORD}", "--from-literal=bus-secret=bus")
    kubectl("apply", "--validate=strict", "--warnings-as-errors", "--filename", EXAMPLES / "kubernetes/shardkv.yaml")
    kubelet = Kubelet(tmp_path)
    try:
        all_serve(kubelet, writes_so_far=0)
        yield kubelet
    finally:
        kubelet.close()


def ask(pod: Pod, *words: object, port: int = 6379) -> Any:
    with Client(pod.address, port) as client:
        client.must("AUTH", PASSWORD)
        return client.must(*words)


def with_role(kubelet: Kubelet, role: bytes) -> Pod:
    return next(pod for pod in kubelet.pods.values() if ask(pod, "ROLE", port=7000)[0] == role)


def all_serve(kubelet: Kubelet, writes_so_far: int) -> None:
    """Wait until all pods are ready, and write once through each."""
    kubelet.until(lambda: kubelet.ready == PODS, "all pods are ready")
    pods = kubelet.pods.values()
    assert [ask(pod, "INCR", "writes") - writes_so_far for pod in pods] == [1, 2, 3]
    ids = {ask(pod, "CLUSTER", "MYID", port=7000) for pod in pods}
    for pod in pods:
        assert set(ask(pod, "CLUSTER", "VOTERS", port=7000)) == ids
        assert len(ask(pod, "CLUSTER", "NODES", port=7000).splitlines()) == 3


def set_image(image: str) -> None:
    kubectl("set", "image", "statefulset/kv", f"node={image}", f"join={image}")


@contextmanager
def updating(kubelet: Kubelet, output: Path) -> Iterator[None]:
    """Runs update.sh during the block, and then to its end. At no time may it take a second pod down."""
    with output.open("w") as file:
        script = subprocess.Popen([EXAMPLES / "kubernetes/update.sh"], stdout=file, stderr=file)

    def has_ended() -> bool:
        if len(kubelet.ready) < 2:
            pytest.fail(f"only {kubelet.ready} are ready after {kubelet.stopped} have stopped")
        return script.poll() is not None

    try:
        yield
        kubelet.until(has_ended, "update.sh has ended")
        assert script.returncode == 0, output.read_text()
    finally:
        script.kill()
        script.wait()


def refusals(output: Path) -> int:
    return output.read_text().count("would violate the pod's disruption budget")


def test_an_update_stops_no_pod_while_another_is_down(kubelet: Kubelet, tmp_path: Path) -> None:
    kubelet.held.add("kv-0")
    kubelet.crash("kv-0")
    wait_for(lambda: get("pdb", "kv")["status"]["disruptionsAllowed"] == 0, PATIENCE, "the budget is used up")
    kubelet.until(lambda: kubelet.ready == ["kv-1", "kv-2"], "the others are ready")
    set_image(SLIM_IMAGE)
    with updating(kubelet, tmp_path / "output"):
        kubelet.until(lambda: refusals(tmp_path / "output") >= 6, "the script has tried three times")
        assert kubelet.stopped == ["kv-0"]
        assert ask(kubelet.pods["kv-1"], "INCR", "writes") == 4
        kubelet.held.clear()
    assert sorted(kubelet.stopped) == PODS
    assert {pod.spec["containers"][0]["image"] for pod in kubelet.pods.values()} == {SLIM_IMAGE}
    all_serve(kubelet, writes_so_far=4)


def test_a_rolling_update_would_stop_a_second_pod(kubelet: Kubelet) -> None:
    """The reason for ``OnDelete``. If this fails with a later Kubernetes, the manifest may do without update.sh."""
    kubectl("patch", "statefulset/kv", "--patch", '{"spec": {"updateStrategy": {"type": "RollingUpdate"}}}')
    kubelet.held.add("kv-0")
    kubelet.crash("kv-0")
    set_image(IMAGE)
    kubelet.until(lambda: kubelet.stopped, "a pod is stopped")
    assert kubelet.stopped == ["kv-2"]


def test_an_undo_waits_for_the_pod_that_is_restarting(kubelet: Kubelet, tmp_path: Path) -> None:
    kubelet.held.add("kv-1")
    set_image(SLIM_IMAGE)
    with updating(kubelet, tmp_path / "output"):
        kubelet.until(lambda: "kv-1" in kubelet.stopped, "the second pod has stopped")
        assert kubelet.ready == ["kv-0", "kv-2"]
        kubectl("rollout", "undo", "statefulset/kv")
        before = refusals(tmp_path / "output")
        kubelet.until(lambda: refusals(tmp_path / "output") >= before + 4, "the script has tried again")
        assert kubelet.ready == ["kv-0", "kv-2"]
        kubelet.held.clear()
    assert {pod.spec["containers"][0]["image"] for pod in kubelet.pods.values()} == {"shardkv"}
    all_serve(kubelet, writes_so_far=3)


def test_an_image_that_does_not_start_costs_one_pod_until_it_is_undone(kubelet: Kubelet, tmp_path: Path) -> None:
    set_image("localhost/no-such-image")
    with updating(kubelet, tmp_path / "output"):
        kubelet.until(lambda: refusals(tmp_path / "output") >= 6, "the script has tried three times")
        assert len(kubelet.stopped) == 1
        kubectl("rollout", "undo", "statefulset/kv")
    assert len(set(kubelet.stopped)) == 1
    all_serve(kubelet, writes_so_far=3)


def test_the_pods_outlive_their_disks_and_addresses(kubelet: Kubelet) -> None:
    primary = with_role(kubelet, b"master").name
    kubelet.crash(primary, with_disk=True)
    kubelet.until(lambda: kubelet.pods[primary].passes_probe("node"), "the new node is ready")
    assert ask(kubelet.pods[primary], "GET", "writes") == b"3"
    all_serve(kubelet, writes_so_far=3)

    # All pods restart. The first has lost its disk and comes first, and must not begin a new cluster.
    kubelet.held.update(PODS)
    kubelet.crash("kv-0", with_disk=True)
    kubectl("delete", "pods", "kv-1", "kv-2", "--wait=false")
    kubelet.until(lambda: not kubelet.pods, "all pods have stopped")
    kubelet.held.remove("kv-0")
    kubelet.until(lambda: "waiting: kv-1.kv" in kubelet.pods["kv-0"].log, "the first pod waits")
    assert not kubelet.pods["kv-0"].passes_probe("node")
    kubelet.held.clear()
    all_serve(kubelet, writes_so_far=6)


@pytest.mark.parametrize(
    ("role", "verb", "flags"), [(b"master", "voters", ("--auto", "--force")), (b"slave", "failover", ("--takeover",))]
)
def test_two_pods_without_disks_wait_until_the_survivor_may_go_on(
    kubelet: Kubelet, role: bytes, verb: str, flags: tuple[str, ...]
) -> None:
    survivor = with_role(kubelet, role)
    lost = [name for name in PODS if name != survivor.name]
    for name in lost:
        kubelet.crash(name, with_disk=True)
    wait_for(lambda: b"cluster_state:fail" in ask(survivor, "CLUSTER", "INFO", port=7000), PATIENCE)
    kubelet.until(lambda: all("no primary serves" in kubelet.pods[name].log for name in lost), "the new pods wait")
    run("podman", "exec", survivor.containers["node"], "shardkv-admin", verb, "127.0.0.1:7000", *flags, "--yes")
    all_serve(kubelet, writes_so_far=3)
