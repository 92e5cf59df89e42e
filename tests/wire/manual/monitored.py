"""The cluster of docs/deploying.md under the Prometheus of docs/monitoring.md, with an operator who types the commands
of a page. Callers use the manual's addresses and ports, and get those back in all output."""

import json
import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

from tests.support.launched import EXPORTS, Launched, LaunchedHost
from tests.support.manual import blocks
from tests.support.ports import free_port
from tests.support.processes import wait_for
from tests.wire.metrics.prometheus import RULES, prometheus_program
from tests.wire.metrics.scraping import ask

PATIENCE: Final = 300
#: The nodes' own ports, their endpoint ports and their metrics ports, in the order in which ``Launched`` numbers them.
_PORTS: Final = [first + node for first in (7000, 6379, 9121) for node in range(3)]


class Monitored(Launched):
    """The host 10.0.0.N of the manual is 127.0.0.N, until ``renumber_hosts`` is called. ``lines`` are added to the
    configuration of each host."""

    def __init__(self, folder: Path, lines: str = "") -> None:
        super().__init__(folder)
        self._lines = lines
        self._prometheus_port = free_port()
        self.metrics_scheme = "https"
        self._ports = {str(shown): str(self.port + number) for number, shown in enumerate(_PORTS)}
        self._addresses = {f"10.0.0.{number}": f"127.0.0.{number}" for number in range(1, 10)}

    def host(self, address: str, nodes: int = 3) -> LaunchedHost:
        """The host with an address of the manual. A new one has an empty directory, and does not run yet."""
        ip = self.localized(address)
        # A machine that runs tests may be too busy for the manual's node timeout.
        lines = f"bind {ip}\nbind-source-addr {ip}\ncluster-node-timeout 4000\nrepl-diskless-sync-delay 0\n"
        lines += "user monitor on >password +info +cluster|nodes\n" + self._lines
        return next((host for host in self.hosts if host.ip == ip), None) or self.add_host(ip, lines, nodes=nodes)

    def renumber_hosts(self) -> None:
        """Call the running hosts 10.0.0.1 to 10.0.0.3 again, and give the further numbers to new hosts."""
        lost = {host.ip for host in self.hosts} - set(self._running())
        left = [ip for ip in self._addresses.values() if ip not in lost]
        self._addresses = {f"10.0.0.{number}": ip for number, ip in enumerate(left, 1)}

    def _running(self) -> list[str]:
        return [host.ip for host in self.hosts if host.launcher and host.launcher.poll() is None]

    def localized(self, code: str) -> str:
        meanings = self._addresses | self._ports | {"10.0.0.": "127.0.0.", "change-me": self.password}
        return re.sub(r"10\.0\.0\.\d?|\b\d{4}\b|change-me", lambda found: meanings.get(found[0], found[0]), code)

    def _as_in_the_manual(self, text: str) -> str:
        shown = {real: word for word, real in (self._addresses | self._ports).items()}
        text = text.replace(f"{self.folder}/", "")
        return re.sub(r"127\.0\.0\.\d|(?<=:)\d+\b", lambda found: shown.get(found[0], found[0]), text)

    def type(self, command: str, on: str = "") -> tuple[int, str]:
        """Run a command on a host, or on the operator's machine, and answer its question with yes. Returns its exit
        code and output. The launcher stands for the unit of systemd."""
        if on and command == "systemctl start shardkv":
            self.host(on).folder.mkdir(exist_ok=True)
            self.start(self.host(on))
            return 0, ""
        if on and command == "systemctl stop shardkv":
            self.host(on).stop()
            return 0, ""
        line = self.localized(EXPORTS + command)
        if on:
            line = line.replace("/var/lib/shardkv", str(self.host(on).folder))
        with self.begin("bash", "-c", line) as process:
            said = process.communicate("y\n", timeout=2 * PATIENCE)[0]
        return process.returncode, self._as_in_the_manual(said).replace("[y/N]: ", "[y/N]: y\n")

    @contextmanager
    def prometheus(self, *, waits_in_seconds: bool = True) -> Iterator[None]:
        """Run Prometheus with the manual's configuration and rules. Only its intervals are shorter, and the rules may
        wait for seconds in place of minutes."""
        self._configure_prometheus()
        rules = RULES.read_text()
        (self.folder / "alerts.yml").write_text(
            re.sub(r"\bfor: (\d+)m", r"for: \1s", rules) if waits_in_seconds else rules
        )
        words = [prometheus_program("prometheus", self.folder), "--config.file=prometheus.yml"]
        words += ["--storage.tsdb.path=samples", f"--web.listen-address=127.0.0.1:{self._prometheus_port}"]
        with (
            (self.folder / "prometheus.log").open("wb") as log,
            subprocess.Popen([*words, "--web.enable-lifecycle"], cwd=self.folder, stderr=log) as process,
        ):
            try:
                wait_for(self.scrapes_all, PATIENCE)
                yield
            finally:
                process.kill()

    def _configure_prometheus(self) -> None:
        text, hosts = blocks("docs/monitoring.md", "yaml", "## Prometheus and Grafana")[0], iter(self._running())
        text = self.localized(re.sub(r"10\.0\.0\.\d", lambda _: next(hosts), text))
        text = text.replace("15s", "5s").replace('/targets",', '/targets", refresh_interval: 5s,')
        (self.folder / "prometheus.yml").write_text(text.replace("https", self.metrics_scheme))

    def update_prometheus(self) -> None:
        """Put the running hosts into the configuration of Prometheus, and reload that."""
        self._configure_prometheus()
        assert ask(self._prometheus_port, "/-/reload", "POST")[0].status == 200

    def scrapes_all(self) -> bool:
        """Whether the nodes of the running hosts answer Prometheus."""
        answering = Counter(labels["instance"].partition(":")[0] for labels in self.query("up == 1"))
        return answering == dict.fromkeys(self._running(), 3)

    def query(self, expression: str) -> list[dict[str, str]]:
        """The labels of each series that Prometheus finds; none while it starts."""
        try:
            response, body = ask(self._prometheus_port, f"/api/v1/query?{urlencode({'query': expression})}")
        except OSError:
            return []
        return [series["metric"] for series in json.loads(body)["data"]["result"]] if response.status == 200 else []

    def firing(self) -> set[str]:
        """The names of the alerts that fire."""
        return {labels["alertname"] for labels in self.query('ALERTS{alertstate="firing"}')}


@contextmanager
def monitored(folder: Path) -> Iterator[Monitored]:
    """A healthy cluster on three hosts."""
    with Monitored(folder) as cluster:
        hosts = [cluster.host(f"10.0.0.{number}") for number in (1, 2, 3)]
        cluster.follow_certificates()
        cluster.start(*hosts)
        cluster.create()
        with cluster.prometheus():
            yield cluster
