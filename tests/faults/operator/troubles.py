"""What can go wrong, and one run from a healthy cluster through its troubles to a healthy cluster."""

import shutil
import signal
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from random import Random
from typing import Final

from tests.support.processes import shows_crash, wait_for

from .advice import Operator
from .hosts import NODE_TIMEOUT, PATIENCE, Cluster, Host, Site
from .writes import Writes


def _down(host: Host, operator: Operator) -> None:
    host.stop()


def _gone(host: Host, operator: Operator) -> None:
    host.stop()
    host.is_gone = True


def _cut_off(host: Host, operator: Operator) -> None:
    host.cut(True)


def _reinstalled(host: Host, operator: Operator) -> None:
    host.stop()
    host.erase()
    host.start()


def _rolled_back(host: Host, operator: Operator) -> None:
    host.stop()
    host.erase()
    shutil.copytree(host.folder / "older", host.disk, dirs_exist_ok=True)
    operator.writes.may_lose_latest = True
    host.start()


def _given_up_and_back(host: Host, operator: Operator) -> None:
    _gone(host, operator)
    operator.returning.append(host)


def _expired_certificate(host: Host, operator: Operator) -> None:
    """A node refuses to load a certificate that has expired, so it gets one that expires in a moment."""

    def is_loaded() -> bool:
        host.renew(2)
        request = "CONFIG", "SET", "tls-cert-file", str(host.cluster.folder / f"{host.ip}.pem")
        return all(host.ask(port, request) == ["OK"] for port in host.running)

    wait_for(is_loaded, PATIENCE)
    time.sleep(2)
    host.is_expired = True


def _wrong_password(host: Host, operator: Operator) -> None:
    if operator.dice.random() < 0.7:
        host.set_password("the-password-of-one-host")
    else:
        operator.password = "the-password-of-another-cluster"


def _full_disk(host: Host, operator: Operator) -> None:
    host.fill_disk(True)


def _killed_command(host: Host, operator: Operator) -> None:
    operator.kills += 1


_LOSSES: Final = (_gone, _reinstalled, _given_up_and_back)
_TROUBLES: Final[tuple[Callable[[Host, Operator], None], ...]] = (
    *_LOSSES,
    _down,
    _cut_off,
    _rolled_back,
    _expired_certificate,
    _wrong_password,
    _full_disk,
    _killed_command,
)


def _draw(dice: Random) -> list[Callable[[Host, Operator], None]]:
    """Each trouble gets a host of its own. One disk survives, and a command is killed only if one is needed."""
    while True:
        troubles = dice.choices(_TROUBLES, k=dice.choice((2, 3)))
        losses = sum(trouble in _LOSSES for trouble in troubles)
        if losses < 3 and (losses or _killed_command not in troubles):
            return troubles


def _copy_disk(host: Host) -> None:
    for node in host.nodes.values():
        node.send_signal(signal.SIGSTOP)
    shutil.copytree(host.disk, host.folder / "older")
    for node in host.nodes.values():
        node.send_signal(signal.SIGCONT)


def live_through(site: Site, folder: Path, seed: int, tell: Callable[[str], object]) -> int:
    """Run one seed, and return how many commands it took. Raises AssertionError."""
    dice = Random(seed)
    troubles, shards, quorum = _draw(dice), dice.randint(1, 3), dice.random() < 0.5
    names = [trouble.__name__.strip("_").replace("_", " ") for trouble in troubles]
    tell(f"seed {seed}: {shards} shard(s), durability {'quorum' if quorum else 'local'}; {', '.join(names)}")
    with closing(Cluster(site, folder, shards, quorum=quorum, tls=_expired_certificate in troubles)) as cluster:
        cluster.form()
        writes = Writes(cluster)
        operator = Operator(cluster, writes, dice, tell)
        wait_for(writes.reach_all_shards, PATIENCE)
        wait_for(writes.are_everywhere, PATIENCE)
        struck = list(zip(troubles, names, dice.sample(cluster.hosts, 3), strict=False))
        for host in (host for trouble, _, host in struck if trouble is _rolled_back):
            _copy_disk(host)
        for trouble, name, host in struck:
            writes.write()
            tell(f"{host}: {name}")
            trouble(host, operator)
            time.sleep(dice.choice((0, 0.5, 2)) * NODE_TIMEOUT)
        writes.write()
        writes.note_surviving_disks()
        operator.repair()
        wait_for(writes.reach_all_shards, PATIENCE)
        wait_for(lambda: not writes.lost(), 10 * NODE_TIMEOUT, "the return of all writes that a surviving disk had")
        assert not [log for log in folder.glob("*/*.log") if shows_crash(log.read_text())], "a node has crashed"
    return operator.commands
