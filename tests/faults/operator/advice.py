"""The operator, who reads the output of ``check`` and does what it says."""

import re
import shlex
import signal
import time
from collections.abc import Callable
from random import Random
from typing import Final

from .hosts import FIRST_PORT, NODE_TIMEOUT, PASSWORD, PATIENCE, Cluster, Host
from .writes import Writes

MOST_COMMANDS: Final = 5
#: How long a problem must last before the operator follows advice that begins with a condition on time.
_LASTING: Final = 15 * NODE_TIMEOUT
_COMMAND: Final = re.compile(r"^ +((?:shardkv-admin|redis-cli) .*)$", re.MULTILINE)
_IP: Final = re.compile(r"\b10\.77\.0\.\d+\b")
_CALLED_LOST: Final = re.compile(r"the hosts? ([\d. and]+) \(\d+ nodes?\) (?:is|are) unreachable")
#: With these words, ``resync`` says that it loses writes of a disk that has survived.
_ANNOUNCED_LOSS: Final = "replaces its data with those of its primary"


class Operator:
    """``kills``: so many commands are killed. ``returning``: hosts that start again once they have been given up."""

    def __init__(self, cluster: Cluster, writes: Writes, dice: Random, tell: Callable[[str], object]) -> None:
        self.cluster, self.writes, self.dice, self._tell = cluster, writes, dice, tell
        self.password = PASSWORD
        self.kills = self.commands = 0
        self.returning: list[Host] = []
        self._first_seen: dict[str, float] = {}  #: when each advice was first given since the last step

    def repair(self) -> None:
        """Follow the advice until every host that runs calls the cluster healthy. Raises AssertionError."""
        deadline = time.monotonic() + 3 * PATIENCE
        while True:
            hosts = [host for host in self.cluster.hosts if host.running]
            if not hosts:  # There is nobody to ask.
                self._revive([host for host in self.cluster.hosts if not host.is_gone][:1])
                continue
            has_member = False
            for host in self.dice.sample(hosts, len(hosts)):
                code, said = self._check(host)
                has_member |= "belongs to no cluster" not in said
                if (code or "Healthy" not in said) and "belongs to no cluster" not in said:
                    break
            else:
                if not has_member and self._revive(self.cluster.hosts):  # The advice is to ask another host.
                    continue
                assert self._is_repaired(), "check calls the cluster healthy, although a trouble remains"
                return
            assert time.monotonic() < deadline, "the advice does not lead to a healthy cluster"
            if self._follow(host, said):
                self._first_seen.clear()
            time.sleep(NODE_TIMEOUT / 2)

    def _is_repaired(self) -> bool:
        members = [host for host in self.cluster.hosts if host.running]
        return len(members) >= 3 and not any(host.is_cut or host.is_expired for host in members)

    def _check(self, host: Host) -> tuple[int, str]:
        place = f"{host.ip}:{self.dice.choice(host.running)}"
        code, said = self.cluster.admin(host, ["check", place, *self.cluster.access], self.password)
        self._tell(f"$ check {place}\n{said.splitlines()[-1] if 'Healthy' in said else said}")
        for other in self._named(" ".join(_CALLED_LOST.findall(said))):
            is_reachable = other is host or not (other.is_cut or host.is_cut)
            assert not (is_reachable and other.running == other.ports), f"check calls {other} lost, which runs"
        return code, said

    def _named(self, text: str) -> list[Host]:
        return [host for host in self.cluster.hosts if host.ip in _IP.findall(text)]

    def _follow(self, here: Host, said: str) -> bool:
        """Take the first step of the advice that there is to take. Returns whether there was one."""
        if said.startswith("Error:"):
            return self._work([here], " ".join(said.split()))
        for block in said.split("Cause:")[1:]:
            cause, _, advice = block.partition("\nwarning:")[0].partition("Next:")
            named, words = self._named(cause), " ".join(f"{cause} {advice}".split())
            if "Stop those nodes, and move their directories away" in words:
                return self._empty(cause)
            if self._work(named, words):
                return True
            if (command := _COMMAND.search(advice)) and self._is_due(named, words, command[1]):
                self._paste(here, command[1])
                return True
        return False

    def _work(self, hosts: list[Host], words: str) -> bool:
        """Do the work outside the tool that these words ask for. Returns whether there was any."""
        if "WRONGPASS" in words and self.password != PASSWORD:
            self.password = PASSWORD
            return True
        if "WRONGPASS" in words and (locked := [host for host in hosts if host.password != PASSWORD]):
            locked[0].set_password(PASSWORD)
            return True
        if re.search("renew the certificate|a good certificate", words) and any(host.is_expired for host in hosts):
            for host in (host for host in hosts if host.is_expired):
                host.renew()
                host.stop(signal.SIGTERM)
                host.start()
            return True
        if re.search("[Mm]ake room|or the disk", words) and (full := [host for host in hosts if host.is_full]):
            full[0].fill_disk(False)
            return True
        if re.search("(repair|check) the network|start all nodes that are down|must reach the bus port", words):
            return self._revive(self.cluster.hosts if "all nodes that are down" in words else hosts)
        return False

    def _revive(self, hosts: list[Host]) -> bool:
        """Start these hosts unless they are gone, and repair the network."""
        down = [host for host in hosts if not host.is_gone and len(host.running) < len(host.ports)]
        cut = [host for host in self.cluster.hosts if host.is_cut and any(not each.is_gone for each in hosts)]
        for host in cut:
            host.cut(False)
        for host in down:
            host.start()
        if down or cut:
            self._tell(f"The operator starts {down}, and connects {cut}.")
        return bool(down or cut)

    def _empty(self, cause: str) -> bool:
        for host in self._named(cause):
            ports = [port for port in host.ports if f"{host.ip}:{port}" in cause]
            host.stop(ports=ports)
            host.erase(ports)
        return True

    def _is_due(self, named: list[Host], words: str, command: str) -> bool:
        """Whether the conditions of a command hold. The operator also checks twice before pasting anything."""
        lasted = time.monotonic() - self._first_seen.setdefault(words.partition(" Next")[0][:60], time.monotonic())
        if "gone for good" in words or "lost for good" in words:
            if not all(host.is_gone or f"{host.ip}" in words.partition("came back without")[0] for host in named):
                return False
            if "came back without" not in words and not all(host.is_gone for host in named):
                return False
        is_conditional = re.search("stays without a link|within a few node timeouts|Bring the replicas", words)
        return not command.startswith("shardkv-admin check") and lasted > (_LASTING if is_conditional else 0.1)

    def _empty_host(self, taken: list[Host]) -> Host:
        """A host that an earlier command has not used, or a new one. Setting it up reveals a cut in the network."""
        self._revive([host for host in self.cluster.hosts if host.is_cut])
        for host in self.cluster.hosts[3:]:
            views = (host.ask(port, ("CLUSTER", "NODES"))[0] for port in host.running)
            if host not in taken and host.running == host.ports and all(view.count(b"\n") == 1 for view in views):
                return host
        return self.cluster.add_host()

    def _send(self, words: list[str], times: int) -> None:
        """Do what ``redis-cli`` does with these words."""
        _, ip, _, port, *request = words[words.index("-h") :]
        [host] = self._named(ip)
        self._tell(f"$ redis-cli {shlex.join(words)}\n{host.ask(int(port), *[request] * times)}")
        self.writes.may_lose_latest |= "TAKEOVER" in request

    def _paste(self, here: Host, command: str) -> None:
        new: dict[str, Host] = {}

        def start(found: re.Match[str]) -> str:
            if found[1] not in new:
                new[found[1]] = self._empty_host(taken=list(new.values()))
            return f"{new[found[1]].ip}:{FIRST_PORT if found[2] == 'PORT' else found[2]}"

        program, *words = shlex.split(re.sub(r"(NEW_HOST\d?):(\w+)", start, command))
        self.commands += 1
        assert self.commands <= MOST_COMMANDS, f"the cluster needs more than {MOST_COMMANDS} commands"
        times = 1 + (self.dice.random() < 0.3)
        if program == "redis-cli":
            self._send(words, times)
            return
        killed_after = self.dice.uniform(0.05, 1.5) if self.kills else None
        self.kills, is_done = max(0, self.kills - 1), False
        for _ in range(times):
            code, said = self.cluster.admin(here, [*words, "--yes"], self.password, killed_after)
            self._tell(f"$ {shlex.join(words)}\n{said}(exit code {code})")
            self.writes.may_lose_latest |= _ANNOUNCED_LOSS in said
            killed_after, is_done = None, is_done or not code
        for host in [host for host in self.returning if is_done and host.ip in words]:
            self._tell(f"{host} starts again with its files.")
            self.returning.remove(host)
            host.start()
