"""Runs one suite against one kind of server.

The suites connect to port 6379 and flush what they find there. Each run therefore gets a network namespace of its own,
in which nothing listens but the server that is started here, and a PID namespace, whose processes all end with it.
"""

import os
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final
from xml.etree import ElementTree

from shardkv_testing.cluster import Cluster

from tests.support.endpoints import Front
from tests.support.oracle import redis_servers
from tests.support.processes import Node

from .spreading import spread
from .suites import Suite
from .workspace import Workspace

PORT: Final = 6379
REFERENCE: Final = "redis-server"
TARGETS: Final = (REFERENCE, "node", "endpoint", "shards", "cluster", "in-process")
ISOLATE: Final = ("unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc")
#: Seconds that pytest may take to exit after writing its report: it would wait for workers that a failed test left.
EXIT_SECONDS: Final = 5
#: Seconds for one run of pytest. Its timeout for a test does not end one that forks or blocks signals.
RUN_SECONDS: Final = 600
#: Some tests depend on timing. On every target, one that fails is run again and listed with this outcome if it passes.
FLAKY: Final = "passed on the second try"
_PYTEST: Final = "-m pytest -q -p timeout --timeout=120 --continue-on-collection-errors"
_IN_PROCESS: Final = f"-p shardkv --shardkv-redirect='localhost:{PORT} 127.0.0.1:{PORT}' --shardkv-listen={PORT}"


def run(workspace: Workspace, suite: Suite, target: str) -> dict[str, str]:
    """The outcome of each test. pytest's output goes to a log in the suite's folder."""
    outcomes: dict[str, str] = {}
    with tempfile.TemporaryDirectory() as scratch, (workspace.folder_of(suite) / f"{target}.log").open("w") as log:
        source = workspace.unpack(suite, Path(scratch))
        for plugin in Path(__file__).parent.glob("*_fixtures.py"):
            shutil.copy(plugin, source)
        report = Path(scratch) / "report.xml"

        def pytest(arguments: str) -> dict[str, str]:
            report.unlink(missing_ok=True)
            words = shlex.split(f"{_PYTEST} {arguments} {_IN_PROCESS if target == 'in-process' else ''}")
            command = [target, str(source), str(report), str(workspace.python), *words]
            isolated = [*ISOLATE, sys.executable, "-m", __name__, *command]
            with suppress(subprocess.TimeoutExpired):
                subprocess.run(isolated, stdout=log, stderr=log, check=False, timeout=RUN_SECONDS)
            return _outcomes(report) if report.exists() else {f"pytest {arguments}": "did not finish"}

        for arguments in suite.runs:
            first = pytest(f"{arguments} --cache-clear")
            outcomes |= first
            if failed := [test for test, outcome in first.items() if outcome == "failed"]:
                second = pytest(f"{arguments} --last-failed")
                outcomes |= {test: FLAKY for test in failed if second.get(test) == "passed"}
    return outcomes


def _outcomes(report: Path) -> dict[str, str]:
    outcomes = {}
    for case in ElementTree.parse(report).iter("testcase"):
        tags = {child.tag for child in case}
        outcome = "failed" if tags & {"failure", "error"} else "skipped" if "skipped" in tags else "passed"
        outcomes[f"{case.get('classname')}.{case.get('name')}"] = outcome
    return outcomes


def _run_isolated(target: str, source: str, report: str, python: str, *words: str) -> None:
    """Inside the namespace: start the server, then pytest."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    socket.create_server(("127.0.0.1", PORT)).close()  # raises if the port is another server's
    # Nothing is inherited: variables such as REDIS_URL would point a suite elsewhere.
    environment = {
        "PATH": f"{Path(python).parent}:{os.defpath}",
        "HOME": source,
        "TMPDIR": str(Path(source).parent),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }
    with ExitStack() as running:
        if target == "cluster":
            cluster = Cluster(shards=3, replicas=0, single_endpoint=True, save="", cluster_node_timeout=15_000)
            for number, node in enumerate(cluster.nodes):  # random ports can collide, and then all nodes get others
                node.move(PORT + 1000 * number)
            running.enter_context(cluster)
            assert cluster.nodes[0].port == PORT
        elif target == "endpoint":
            spread(PORT, running.enter_context(Front()).endpoint_ports)
        elif target == "shards":
            cluster = Cluster(shards=3, replicas=0, endpoint=True, save="", cluster_node_timeout=15_000)
            spread(PORT, [node.endpoint_port for node in running.enter_context(cluster).nodes])
        elif target != "in-process":
            kind = Node if target == "node" else list(redis_servers().values())[-1]
            running.enter_context(kind(port=PORT, save=""))
        pytest = subprocess.Popen([python, *words, f"--junitxml={report}"], cwd=source, env=environment)
        reported = False
        while pytest.poll() is None and not reported:
            reported = Path(report).exists()
            with suppress(subprocess.TimeoutExpired):
                pytest.wait(EXIT_SECONDS)


if __name__ == "__main__":
    _run_isolated(*sys.argv[1:])
