"""Confines the container tools to cgroups, namespaces and folders of their own.

The run has its own process namespace, so no process outlives it, and its own mount namespace, so no mount does. The
builds need the network for apt and pip. The tests then get a network namespace that has only a loopback interface, so
their bridges and firewall rules never touch the machine's.
"""

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from tests.support.processes import wait_for

from .tools import run

#: The command prefix that starts the sandbox. catatonit reaps the processes that podman leaves to run on their own.
UNSHARE: Final = ("unshare", "--mount", "--uts", "--ipc", "--cgroup", "--pid", "--kill-child", "--mount-proc")
INIT: Final = ("catatonit", "--")
CGROUPS: Final = Path("/sys/fs/cgroup")
#: The tools write to these folders whatever their configuration says. They get empty ones, or a layer on top.
_EMPTIED: Final = ("/run", "/dev/shm")
_COVERED: Final = ("/var/lib", "/var/cache")

_STORAGE: Final = """\
[storage]
driver = "overlay"
graphroot = "{folder}/storage"
runroot = "/run/storage"
"""
# podman's usual limits are above the hard limits of some machines.
_SETTINGS: Final = """\
[containers]
default_ulimits = ["nofile=20000:20000", "nproc=20000:20000"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
pull_policy = "never"
tmp_dir = "/run/libpod"
static_dir = "/run/podman-state"
volume_path = "{folder}/scratch/volumes"
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
"""


def _hierarchies() -> Iterator[tuple[str, Path, str]]:
    """For each cgroup hierarchy: its controllers (none in version 2), its mount point, and this process's cgroup."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, current = line.split(":", 2)
        name = controllers.removeprefix("name=") or ("" if (CGROUPS / "cgroup.procs").exists() else "unified")
        if (CGROUPS / name / "cgroup.procs").exists():
            yield controllers, CGROUPS / name, current.lstrip("/")


@contextmanager
def own_cgroups(name: str) -> Iterator[list[str]]:
    """Make a cgroup below the current one in each hierarchy. Yields a command prefix that runs a program in them."""
    with ExitStack() as stack:
        made = []
        for controllers, mount, current in _hierarchies():
            cgroup = mount / current / name
            cgroup.mkdir()
            stack.callback(_remove_cgroup, cgroup)
            made.append(f"echo $$ >'{cgroup}/cgroup.procs'")
            if controllers == "cpuset":  # a new one has no processors
                for file in ("cpuset.cpus", "cpuset.mems"):
                    (cgroup / file).write_text((cgroup.parent / file).read_text())
            if "cpu" in controllers.split(
                ","
            ):  # ``nice`` applies only within a cgroup: give it three processes' weight
                (cgroup / "cpu.shares").write_text(str(round(3 * 1024 / 1.25 ** os.nice(0))))
        yield ["sh", "-ec", "; ".join([*made, 'exec "$@"']), "sh"]


def _remove_cgroup(cgroup: Path) -> None:
    def is_gone() -> bool:
        for folder, _, _ in os.walk(cgroup, topdown=False):
            with suppress(OSError):  # it is busy until its last process has ended
                os.rmdir(folder)
        return not cgroup.exists()

    wait_for(is_gone, 60, f"{cgroup} can be removed")


def confine_files(folder: Path) -> None:
    """Make the tools keep their files in ``folder`` or in memory. Call it in the sandbox's mount namespace."""
    resolver = Path("/etc/resolv.conf").resolve()
    name_servers = resolver.read_text() if resolver.exists() else ""
    for place in _EMPTIED:
        run("mount", "-t", "tmpfs", "tmpfs", place)
    for place in _COVERED:
        overlay(Path(place), folder / "scratch" / Path(place).name, Path(place))
    if resolver.is_relative_to("/run"):
        resolver.parent.mkdir(parents=True, exist_ok=True)
        resolver.write_text(name_servers)
    for variable, file, text in (
        ("CONTAINERS_STORAGE_CONF", folder / "storage.conf", _STORAGE),
        ("CONTAINERS_CONF", folder / "containers.conf", _SETTINGS),
    ):
        file.write_text(text.format(folder=folder))
        os.environ[variable] = str(file)
    (folder / "tmp").mkdir(exist_ok=True)
    os.environ["TMPDIR"] = str(folder / "tmp")
    _mount_sys()


def overlay(original: Path, changes: Path, place: Path) -> None:
    """Mount a view of ``original`` on ``place``. What is written there goes to the new folder ``changes``."""
    for folder in (changes / "upper", changes / "work", place):
        folder.mkdir(parents=True, exist_ok=True)
    layers = f"lowerdir={original},upperdir={changes}/upper,workdir={changes}/work"
    run("mount", "-t", "overlay", "-o", layers, "overlay", place)


def confine_network() -> None:
    """Set up a new network namespace."""
    run("ip", "link", "set", "lo", "up")
    _mount_sys()


def _mount_sys() -> None:
    """Mount /sys again, so that it shows only the sandbox's network devices and cgroups."""
    hierarchies = list(_hierarchies())
    run("umount", "--recursive", "--lazy", "/sys")
    run("mount", "-t", "sysfs", "sysfs", "/sys")
    if all(mount != CGROUPS for _, mount, _ in hierarchies):
        run("mount", "-t", "tmpfs", "tmpfs", CGROUPS)
    for controllers, mount, _ in hierarchies:
        mount.mkdir(exist_ok=True)
        kind = ("cgroup", "-o", controllers) if controllers else ("cgroup2",)
        run("mount", "-t", *kind, "cgroup", mount)
