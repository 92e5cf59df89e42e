"""``shardkv-admin join``, and the StatefulSet and the Compose file in examples/, with network namespaces."""

from __future__ import annotations

import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from importlib import import_module
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

import pytest

from tests.support import debian_packages
from tests.support.forks import run_admin
from tests.support.namespaces import Containers, why_not
from tests.support.ports import free_port
from tests.support.processes import wait_for
from tests.support.wire import Client

pytestmark = pytest.mark.wire

EXAMPLES = Path(__file__).parents[2] / "examples"
SECRETS = {"password": "for clients", "bus-secret": "for-the-bus"}
PATIENCE = 240


@pytest.mark.extended
def test_peers_form_a_cluster_once_and_only_when_all_answer(cluster_nodes):
    peers = [f"127.0.0.1:{node.port}" for node in cluster_nodes(3, repl_diskless_sync_delay=0)]
    absent = f"127.0.0.1:{free_port()}"
    alone = run_admin("join", peers[0], *peers[:2], absent, "--wait", 0.1)
    assert (alone.returncode, f"{absent} cannot be reached" in alone.stderr) == (1, True)
    with ThreadPoolExecutor() as pool:
        command = [sys.executable, "-m", "shardkv_cli.admin", "join", "--wait", "90"]
        runs = list(
            pool.map(lambda peer: subprocess.run([*command, peer, *peers], capture_output=True, check=False), peers)
        )
    assert [run.returncode for run in runs] == [0, 0, 0], runs
    assert [b"began a new cluster" in run.stderr for run in runs] == [True, False, False]
    assert len(json.loads(run_admin("voters", peers[2], "--json").stdout)["voters"]) == 3
    again = run_admin("join", peers[0], *peers)
    assert (again.returncode, again.stderr) == (0, "")


@pytest.fixture
def manifests(monkeypatch):
    """The documents of the example. The validator, with its YAML parser, is large and is installed only for this."""
    folder = Path(sys.prefix) / "kubernetes-validate"
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # another worker may be installing it
        if not (folder / "kubernetes_validate").exists():
            options = ("-q", "--no-compile", "--upgrade", f"--target={folder}")
            debian_packages.run(sys.executable, "-m", "pip", "install", *options, "kubernetes-validate==1.37.0")
    monkeypatch.setattr(sys, "path", [*sys.path, str(folder)])
    return list(import_module("yaml").safe_load_all((EXAMPLES / "kubernetes/shardkv.yaml").read_text()))


@pytest.mark.long
def test_the_manifests_fit_the_schemas(manifests):
    validator = import_module("kubernetes_validate")
    for manifest in manifests:
        validator.validate(manifest, "1.35", strict=True)
    manifests[-1]["spec"]["replica"] = 3
    with pytest.raises(validator.ValidationError):
        validator.validate(manifests[-1], "1.35", strict=True)


class Pod:
    """Runs the containers and probes of the pod template as a kubelet would."""

    def __init__(self, template, hosts, number, folder):
        self.containers, self.hosts, self.number = template["spec"]["containers"], hosts, number
        self.disk, self.scratch, self.log = (folder / f"{name}-{number}" for name in ("disk", "scratch", "log"))
        self.mounted, self.processes = folder / "secret", []
        self.mounted.mkdir(exist_ok=True)
        for item in template["spec"]["volumes"][0]["secret"]["items"]:
            (self.mounted / item["path"]).write_text(SECRETS[item["key"]])

    @property
    def ip(self):
        return self.hosts.address(self.number)

    def start(self):
        shutil.rmtree(self.scratch, ignore_errors=True)
        for container, folder in zip(self.containers, (self.disk, self.scratch), strict=True):
            folder.mkdir(exist_ok=True)
            self.processes.append(self._run(container, folder))

    def _run(self, container, folder):
        sources = {variable["name"]: variable["valueFrom"].get("secretKeyRef") for variable in container["env"]}
        variables = {name: SECRETS[secret["key"]] if secret else self.ip for name, secret in sources.items()}
        words = container.get("command") or ["sh", str(EXAMPLES / "containers/entrypoint.sh"), *container["args"]]
        words = [re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], word) for word in words]
        for mount in container.get("volumeMounts", ())[1:]:
            words = [word.replace(mount["mountPath"], str(self.mounted)) for word in words]
        path = os.pathsep.join(map(str, (self.log.parent, Path(sys.executable).parent, os.environ["PATH"])))
        with self.log.open("ab") as log:
            return subprocess.Popen(
                [*self.hosts.within(self.number), *words],
                cwd=folder, env=os.environ | variables | {"PATH": path, "PYTHONDONTWRITEBYTECODE": ""},
                stdout=log, stderr=log, start_new_session=True,
            )  # fmt: skip

    def stop(self, how=signal.SIGKILL):
        while self.processes:
            process = self.processes.pop()
            process.send_signal(how)
            process.wait(60)
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)

    def node_is_ready(self):
        node = self.containers[0]
        probe = node["readinessProbe"]["httpGet"]
        [port] = [port["containerPort"] for port in node["ports"] if port["name"] == probe["port"]]
        try:
            build_opener(ProxyHandler({})).open(f"http://{self.ip}:{port}{probe['path']}", timeout=10).close()
        except OSError as error:
            getattr(error, "close", lambda: None)()
            return False
        return True

    def is_ready(self):
        assert all(process.poll() is None for process in self.processes), self.log.read_text()
        probe = self.containers[1]["readinessProbe"]["exec"]["command"]
        return subprocess.run(probe, cwd=self.scratch, check=False).returncode == 0 and self.node_is_ready()

    def ask(self, *words, port=6379):
        with Client(self.ip, port) as client:
            client.must("AUTH", SECRETS["password"])
            return client.must(*words)


@pytest.mark.long
def test_the_pods_form_a_cluster_and_outlive_their_disks_and_addresses(manifests, tmp_path):
    if why_not():
        pytest.skip(why_not())
    (tmp_path / "id").write_text("#!/bin/sh\necho 999\n")  # the image's user, for its entry point
    (tmp_path / "id").chmod(0o755)
    with Containers(3) as hosts, hosts.reach(), ExitStack() as stack:
        pods = [Pod(manifests[-1]["spec"]["template"], hosts, number, tmp_path) for number in range(3)]
        writes = 0

        def all_serve():
            nonlocal writes
            wait_for(lambda: all(pod.is_ready() for pod in pods), PATIENCE, "all pods are ready")
            for pod in pods:
                writes += 1
                assert pod.ask("INCR", "writes") == writes
            ids = {pod.ask("CLUSTER", "MYID", port=7000) for pod in pods}
            for pod in pods:
                assert set(pod.ask("CLUSTER", "VOTERS", port=7000)) == ids
                assert len(pod.ask("CLUSTER", "NODES", port=7000).splitlines()) == 3

        for pod in pods:
            stack.callback(pod.stop)
            pod.start()
        all_serve()

        # The primary loses its disk: once it returns at its old address, and once at a new one.
        for moves in (False, True):
            [pod] = [pod for pod in pods if pod.ask("ROLE", port=7000)[0] == b"master"]
            pod.stop()
            shutil.rmtree(pod.disk)
            if moves:
                hosts.move(pod.number)
            pod.start()
            wait_for(pod.node_is_ready, PATIENCE, "the new node is ready")
            assert pod.ask("GET", "writes") == str(writes).encode()
            all_serve()

        # All pods restart at new addresses. The first has lost its disk and comes first, and must not begin anew.
        for pod in pods:
            pod.stop(signal.SIGTERM)
        shutil.rmtree(pods[0].disk)
        hosts.move()
        pods[0].log.unlink()
        pods[0].start()
        wait_for(lambda: "waiting: kv-1.kv" in pods[0].log.read_text(), PATIENCE, "the first pod waits")
        assert not pods[0].node_is_ready()
        for pod in pods[1:]:
            pod.start()
        all_serve()

        # Two pods lose their disks. They wait until the operator lets the survivor go on.
        for role, verb, *flags in [(b"master", "voters", "--auto", "--force"), (b"slave", "failover", "--takeover")]:
            survivor = next(pod for pod in pods if pod.ask("ROLE", port=7000)[0] == role)
            lost = [pod for pod in pods if pod is not survivor]
            for pod in lost:
                pod.stop()
                shutil.rmtree(pod.disk)
                pod.log.unlink()
            wait_for(lambda pod=survivor: b"cluster_state:fail" in pod.ask("CLUSTER", "INFO", port=7000), PATIENCE)
            for pod in lost:
                pod.start()
            for pod in lost:
                wait_for(lambda pod=pod: "no primary serves" in pod.log.read_text(), PATIENCE, "the pod waits")
            admin = [*hosts.within(survivor.number), sys.executable, "-m", "shardkv_cli.admin"]
            subprocess.run([*admin, verb, "127.0.0.1:7000", *flags, "--yes", "-a", SECRETS["password"]], check=True)
            all_serve()


@pytest.mark.long
def test_the_compose_file_forms_its_cluster_once(manifests, tmp_path):
    if why_not():
        pytest.skip(why_not())
    (tmp_path / "id").write_text("#!/bin/sh\necho 999\n")
    shutil.copy(EXAMPLES / "containers/entrypoint.sh", tmp_path)
    for program in tmp_path.iterdir():
        program.chmod(0o755)
    given = {"SHARDKV_PASSWORD": SECRETS["password"], "SHARDKV_SECRET": SECRETS["bus-secret"]}
    path = os.pathsep.join(map(str, (tmp_path, Path(sys.executable).parent, os.environ["PATH"])))
    with Containers(7) as hosts, hosts.reach():
        text = (EXAMPLES / "containers/compose.yaml").read_text()
        text = re.sub(r"172\.30\.70\.1(\d)", lambda found: hosts.address(int(found[1])), text)
        text = re.sub(r"\$\{(\w+):-([^}]*)\}", lambda found: given.get(found[1], found[2]), text).replace("$$", "$")
        services = import_module("yaml").safe_load(text)["services"]
        for writes in (1, 2):
            with ExitStack() as stack:
                for number, (name, service) in enumerate(services.items()):
                    (tmp_path / name).mkdir(exist_ok=True)
                    environment = os.environ | service["environment"] | {"PATH": path}
                    words = [*hosts.within(number), *service["command"]]
                    process = stack.enter_context(subprocess.Popen(words, cwd=tmp_path / name, env=environment))
                    stack.callback(process.terminate)
                assert process.wait(PATIENCE) == 0  # the last service creates the cluster
                check = [
                    *hosts.within(6),
                    sys.executable,
                    "-m",
                    "shardkv_cli.admin",
                    "check",
                    f"{hosts.address(0)}:7000",
                ]
                wait_for(lambda c=check, e=environment: not subprocess.run(c, env=e, check=False).returncode, PATIENCE)
                replies = []
                for number in range(6):
                    with Client(hosts.address(number), 7000 + number) as client:
                        client.must("AUTH", SECRETS["password"])
                        replies.append(client("INCR", "writes"))
                assert writes in replies
