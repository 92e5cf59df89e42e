"""A real control plane, and a stand-in for the kubelet, which cannot run without a registry and a container service.

The stand-in runs the containers of each pod with podman, as the API server describes them, and reports the results of
their readiness probes. It has no volumes but folders, no DNS but a hosts file, and no liveness probes or Services.
"""

import base64
import json
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final
from urllib.request import ProxyHandler, build_opener

from tests.support.conda_packages import folder_of
from tests.support.processes import wait_for

from .building import KUBERNETES
from .tools import PATIENCE, attempt, run

_SUBNET: Final = "10.79.0"


def kubectl(*words: object, text: str = "") -> str:
    return run("kubectl", *words, text=text)


def get(*words: object) -> Any:
    return json.loads(kubectl("get", *words, "--output", "json"))


@contextmanager
def control_plane(folder: Path, set_variable: Callable[[str, str], None]) -> Iterator[None]:
    """Runs etcd, the API server and the controllers, and sets the variables with which kubectl finds them."""
    programs = [str(folder_of(package) / "bin") for package in KUBERNETES]
    set_variable("PATH", os.pathsep.join([*programs, os.environ["PATH"]]))
    set_variable("KUBECONFIG", str(folder / "config"))
    set_variable("KUBECACHEDIR", str(folder / "cache"))
    (folder / "tokens").write_text("token,admin,1,system:masters\n")
    run("openssl", "genrsa", "-out", folder / "key", 2048)
    kubectl("config", "set-cluster", "test", "--server=https://127.0.0.1:6443", "--insecure-skip-tls-verify")
    kubectl("config", "set-credentials", "admin", "--token=token")
    kubectl("config", "set-context", "test", "--cluster=test", "--user=admin")
    kubectl("config", "use-context", "test")
    with ExitStack() as stack:

        def start(command: str) -> None:
            log = stack.enter_context((folder / f"{command.split()[0]}.log").open("w"))
            process = stack.enter_context(subprocess.Popen(command.split(), cwd=folder, stdout=log, stderr=log))
            stack.callback(process.kill)

        start("etcd --data-dir etcd --unsafe-no-fsync")
        start(
            "kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --cert-dir certificates "
            "--advertise-address 127.0.0.1 --endpoint-reconciler-type none --token-auth-file tokens "
            "--service-account-key-file key --service-account-signing-key-file key --service-account-issuer test "
            "--service-cluster-ip-range 10.96.0.0/24"
        )
        wait_for(lambda: kubectl("get", "--raw", "/readyz"), PATIENCE, "the API server is ready")
        start(
            "kube-controller-manager --kubeconfig config --controllers statefulset,serviceaccount,disruption "
            "--leader-elect=false --secure-port 0"
        )
        yield


@dataclass
class Pod:
    """A pod that the stand-in runs. ``containers``: podman's id for each one's name."""

    name: str
    uid: str
    address: str
    spec: Any
    containers: dict[str, str] = field(default_factory=dict)
    reported: bool | None = None

    @property
    def log(self) -> str:
        said = [attempt("podman", "logs", id) for id in self.containers.values()]
        return "".join(each.stdout + each.stderr for each in said)

    def passes_probe(self, name: str) -> bool:
        """Whether the container with this name is ready."""
        [container] = [each for each in self.spec["containers"] if each["name"] == name]
        probe = container["readinessProbe"]
        if name not in self.containers:
            return False
        if "exec" in probe:
            return attempt("podman", "exec", self.containers[name], *probe["exec"]["command"]).returncode == 0
        [port] = [port["containerPort"] for port in container["ports"] if port["name"] == probe["httpGet"]["port"]]
        try:
            url = f"http://{self.address}:{port}{probe['httpGet']['path']}"
            build_opener(ProxyHandler({})).open(url, timeout=10).close()
        except OSError as error:
            getattr(error, "close", lambda: None)()
            return False
        return True


class Kubelet:
    """Runs the pods of the current namespace, each at a new address. It acts only when ``sync`` is called.

    ``held`` names the pods that it does not start. ``stopped`` has the name of each pod that it was told to stop.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._network = folder.name
        self._starts = 0
        self.pods: dict[str, Pod] = {}
        self.held: set[str] = set()
        self.stopped: list[str] = []
        run("podman", "network", "create", "--disable-dns", "--subnet", f"{_SUBNET}.0/24", self._network)

    def close(self) -> None:
        for name in list(self.pods):
            self._stop(name, 0)
        run("podman", "network", "rm", self._network)

    def sync(self) -> None:
        """Stop the pods that are being deleted, start the new ones, and report which are ready."""
        for item in get("pods")["items"]:
            name = item["metadata"]["name"]
            if "deletionTimestamp" in item["metadata"]:
                self._stop(name, item["spec"]["terminationGracePeriodSeconds"])
                self.stopped.append(name)
                kubectl("delete", "pod", name, "--grace-period=0", "--force", "--wait=false")
            elif name in self.pods:
                self._report(self.pods[name])
            elif name not in self.held:
                self._start(item)

    def until(self, condition: Callable[[], object], what: str) -> None:
        """Keep working until the condition holds."""
        try:
            wait_for(lambda: self.sync() or condition(), PATIENCE, what)
        except AssertionError:
            print(*(f"{pod.name}:\n{pod.log[-3000:]}" for pod in self.pods.values()), sep="\n")
            raise

    @property
    def ready(self) -> list[str]:
        return sorted(name for name, pod in self.pods.items() if pod.reported)

    def crash(self, name: str, *, with_disk: bool = False) -> None:
        """A pod's machine fails. The pod starts again at the next ``sync``, unless it is ``held``."""
        self._report(self.pods[name], failed=True)
        self._stop(name, 0)
        if with_disk:
            shutil.rmtree(self._folder / f"data-{name}")

    def _start(self, item: Any) -> None:
        self._starts += 1
        name, spec = item["metadata"]["name"], item["spec"]
        pod = self.pods[name] = Pod(name, item["metadata"]["uid"], f"{_SUBNET}.{self._starts + 1}", spec)
        if "nodeName" not in spec:  # as the scheduler would; the API server then waits for the kubelet to stop the pod
            binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"name": name}}
            kubectl("create", "--filename", "-", text=json.dumps(binding))
        self._publish_names()
        network = ["--network", self._network, "--ip", pod.address]
        for container in spec["containers"]:
            if attempt("podman", "image", "exists", container["image"]).returncode == 0:
                pod.containers[container["name"]] = id = self._run(pod, container, network)
                network = ["--network", f"container:{id}"]
        self._report(pod)

    def _publish_names(self) -> None:
        lines = [
            f"{pod.address} {name}.{pod.spec['subdomain']} {pod.spec['subdomain']}" for name, pod in self.pods.items()
        ]
        (self._folder / "hosts").write_text("\n".join(["127.0.0.1 localhost", *lines, ""]))

    def _run(self, pod: Pod, container: Any, network: list[str]) -> str:
        variables = {each["name"]: self._value(pod, each["valueFrom"]) for each in container["env"]}
        user, limits = pod.spec["securityContext"], container["securityContext"]
        words = ["--user", f"{user['runAsUser']}:{user['runAsGroup']}", "--no-healthcheck", *network]
        words += [f"--cap-drop={name}" for name in limits["capabilities"]["drop"]]
        words += [] if limits["allowPrivilegeEscalation"] else ["--security-opt=no-new-privileges"]
        words += ["--memory", container["resources"]["limits"]["memory"].removesuffix("i")]
        words += ["--no-hosts", "--volume", f"{self._folder}/hosts:/etc/hosts:ro"]
        words += [f"--env={name}={value}" for name, value in variables.items()]
        words += [f"--workdir={container['workingDir']}"] if "workingDir" in container else []
        for mount in container.get("volumeMounts", ()):
            mode = "ro" if mount.get("readOnly") else "rw"
            words += ["--volume", f"{self._volume(pod, mount['name'])}:{mount['mountPath']}:{mode}"]
        command = [*container.get("command", ()), *container.get("args", ())]
        command = [re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], word) for word in command]
        words += ["--entrypoint", command.pop(0)] if "command" in container else []
        return run("podman", "run", "--detach", *words, container["image"], *command)

    def _value(self, pod: Pod, source: Any) -> str:
        if "secretKeyRef" in source:
            return _secret(source["secretKeyRef"]["name"], source["secretKeyRef"]["key"])
        return {"status.podIP": pod.address}[source["fieldRef"]["fieldPath"]]

    def _volume(self, pod: Pod, name: str) -> Path:
        [volume] = [each for each in pod.spec["volumes"] if each["name"] == name]
        folder, group = self._folder / f"{name}-{pod.name}", pod.spec["securityContext"]["fsGroup"]
        folder.mkdir(exist_ok=True)
        os.chown(folder, 0, group)
        folder.chmod(0o2775)
        for item in volume.get("secret", {}).get("items", ()):
            (folder / item["path"]).write_text(_secret(volume["secret"]["secretName"], item["key"]))
            (folder / item["path"]).chmod(volume["secret"]["defaultMode"])
        return folder

    def _report(self, pod: Pod, *, failed: bool = False) -> None:
        ready = not failed and all(pod.passes_probe(each["name"]) for each in pod.spec["containers"])
        if ready != pod.reported:
            pod.reported = ready
            status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(ready)}]}
            kubectl(
                "patch", "pod", pod.name, "--subresource=status", "--type=merge", "-p", json.dumps({"status": status})
            )

    def _stop(self, name: str, seconds: int) -> None:
        pod = self.pods.pop(name, None)
        if pod is None:
            return
        for id in reversed(pod.containers.values()):
            run("podman", "stop", "--time", seconds, id)
            if seconds and (code := run("podman", "wait", id)) != "0":
                raise RuntimeError(f"a container of {name} has ended with code {code}: {pod.log[-3000:]}")
            run("podman", "rm", id)
        self._publish_names()


def _secret(name: str, key: str) -> str:
    return base64.b64decode(get("secret", name)["data"][key]).decode()
