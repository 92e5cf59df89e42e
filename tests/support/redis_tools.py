"""The tools of Redis for the tests: redis-server, redis-cli, redis-benchmark and their siblings, on any machine.

``python -m tests.support.redis_tools`` installs them unless the system has Redis 7.0. Debian's packages are unpacked
into the virtual environment, without root, system changes or starting a server.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from .debian_packages import Apt, Failed, has_apt, run

#: The version (Debian 12's) that version-dependent texts are compared with.
WANTED: Final = "7.0."
RELEASE: Final = "bookworm"

TOOLS: Final = ("redis-server", "redis-cli", "redis-benchmark", "redis-check-rdb", "redis-check-aof")
HOME: Final = Path(sys.prefix) / "redis"
BIN: Final = HOME / "bin"

#: The C library has to be the one of the system's loader; a newer one runs older programs.
FROM_THE_SYSTEM: Final = ("libc6_", "libcrypt1_")

# Libraries of an older release must not reach any other program, so they are named for this one alone.
WRAPPER: Final = """#!/bin/sh
home=${{0%/*}}/..
LD_LIBRARY_PATH={libraries} exec "$home/usr/bin/{tool}" "$@"
"""


class Missing(Exception):
    """The tools are missing and cannot be installed; the message says why."""


def put_on_path() -> None:
    """Lets this process and those that it starts find the tools of the virtual environment before the system's."""
    places = os.environ.get("PATH", os.defpath).split(os.pathsep)
    if BIN.is_dir() and str(BIN) not in places:
        os.environ["PATH"] = os.pathsep.join([str(BIN), *places])


def version() -> str:
    """The version of the tools that are found, such as ``7.0.15``; empty where one is missing."""
    if not all(shutil.which(tool) for tool in TOOLS):
        return ""
    return version_of("redis-server")


def version_of(program: str) -> str:
    """A redis-server's version; empty if it cannot be run."""
    try:
        said = subprocess.run([program, "--version"], capture_output=True, text=True, check=False).stdout
    except OSError:
        return ""
    return said.partition(" v=")[2].partition(" ")[0]


def provide() -> str:
    """Downloads the tools if they are missing or of another version. Returns the resulting version."""
    put_on_path()
    found = version()
    if found.startswith(WANTED) or BIN.is_dir():
        return found
    try:
        _download()
    except Missing:
        if not found:
            raise
    put_on_path()
    return version()


def _download() -> None:
    if not has_apt():
        raise Missing("install Redis with the system's package manager: its tools can be downloaded only on Debian")
    with tempfile.TemporaryDirectory(prefix="redis-tools-", dir=sys.prefix) as folder:
        place = Path(folder)
        try:
            release = Apt(place / "release")
            try:
                packages = Apt(place / "wanted", release.debian(RELEASE)).download("redis-tools")
            except Failed:
                packages = release.download("redis-tools")
            _unpack(packages, place / "redis")
        except Failed as failure:
            raise Missing(f"Debian's package redis-tools cannot be had:\n{failure}") from failure
        (place / "redis").rename(HOME)


def _unpack(packages: Sequence[Path], home: Path) -> None:
    """Unpack the tools into a directory with a ``bin`` for the PATH. Fails if they do not run here."""
    for package in packages:
        if not package.name.startswith(FROM_THE_SYSTEM):
            run("dpkg-deb", "--extract", str(package), str(home))
    libraries = sorted({path.parent.relative_to(home) for path in home.glob("**/lib/*/*.so.*")})
    (home / "bin").mkdir(exist_ok=True)
    (home / "usr/bin/redis-server").symlink_to("redis-check-rdb")  # one binary, dispatching on its name
    for tool in TOOLS:
        wrapper = home / "bin" / tool
        wrapper.write_text(WRAPPER.format(libraries=":".join(f"$home/{path}" for path in libraries), tool=tool))
        wrapper.chmod(0o755)
    run(str(home / "bin/redis-server"), "--version")
    run(str(home / "bin/redis-cli"), "--version")


if __name__ == "__main__":
    try:
        provide()
    except Missing as reason:
        sys.exit(f"redis-server, redis-cli and redis-benchmark are needed: {reason}")
