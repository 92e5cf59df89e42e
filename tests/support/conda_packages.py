"""Programs from conda-forge, each installed in its own folder of the virtual environment.

micromamba installs them if the machine has it (with its settings for mirrors), and otherwise the library py-rattler.
"""

from __future__ import annotations

import asyncio
import fcntl
import os
import shutil
import sys
from importlib import import_module
from pathlib import Path
from typing import Final

from .debian_packages import run

CHANNEL: Final = "conda-forge"
HOME: Final = Path(sys.prefix) / "conda"


def folder_of(package: str) -> Path:
    """Where a package such as ``redis-server=8.8.0`` is installed."""
    return HOME / package.replace("=", "-")


def install(package: str) -> Path:
    """Install a package with its dependencies, unless that was done before; its folder. Raises Failed."""
    folder = folder_of(package)
    complete = folder / ".complete"
    if complete.exists():
        return folder
    HOME.mkdir(exist_ok=True)
    with (HOME / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # tests run in several processes
        if not complete.exists():
            shutil.rmtree(folder, ignore_errors=True)
            if shutil.which("micromamba"):
                run("micromamba", "create", "-yq", "-p", str(folder), "--override-channels", "-c", CHANNEL, package)
            else:
                run(sys.executable, "-m", __name__, package)
            complete.touch()
    return folder


async def _install_with_rattler(package: str) -> None:
    rattler = import_module("rattler")
    records = await rattler.solve([CHANNEL], [package], virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, folder_of(package), show_progress=False)


if __name__ == "__main__":
    asyncio.run(_install_with_rattler(sys.argv[1]))
    os._exit(0)  # without finalizing the interpreter under the library's threads
