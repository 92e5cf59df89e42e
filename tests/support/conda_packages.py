"""Programs from conda-forge, each installed in its own folder of the virtual environment.

micromamba installs them if the machine has it (with its settings for mirrors), and otherwise the library py-rattler.
"""

import asyncio
import fcntl
import os
import shutil
import sys
from importlib import import_module
from pathlib import Path
from typing import Any, Final

from .debian_packages import run

CHANNEL: Final = "conda-forge"
HOME: Final = Path(sys.prefix) / "conda"


def folder_of(package: str, platform: str = "") -> Path:
    """Where a package such as ``redis-server=8.8.0`` is installed."""
    return HOME / platform / package.replace("=", "-")


def install(package: str, platform: str = "") -> Path:
    """Install a package with its dependencies, unless that was done before; its folder. Raises Failed.

    ``platform`` is conda's name of another system, such as ``win-64``.
    """
    folder = folder_of(package, platform)
    complete = folder / ".complete"
    if complete.exists():
        return folder
    HOME.mkdir(exist_ok=True)
    with (HOME / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # tests run in several processes
        if not complete.exists():
            shutil.rmtree(folder, ignore_errors=True)
            if shutil.which("micromamba"):
                wanted = ["--override-channels", "-c", CHANNEL, *(["--platform", platform] if platform else [])]
                run("micromamba", "create", "-yq", "-p", str(folder), *wanted, package)
            else:
                run(sys.executable, "-m", __name__, package, platform)
            complete.touch()
    return folder


async def _install_with_rattler(package: str, platform: str) -> None:
    rattler = import_module("rattler")
    virtual = [_windows(rattler)] if platform.startswith("win") else rattler.VirtualPackage.detect()
    system = {"virtual_packages": virtual}
    if platform:
        system["platforms"] = [platform, "noarch"]
    records = await rattler.solve([CHANNEL], [package], **system)
    target = rattler.Platform(platform) if platform else None
    await rattler.install(records, folder_of(package, platform), platform=target, show_progress=False)


def _windows(rattler: Any) -> Any:
    return rattler.GenericVirtualPackage(rattler.PackageName("__win"), rattler.Version("10"), "0")


if __name__ == "__main__":
    asyncio.run(_install_with_rattler(*sys.argv[1:]))
    os._exit(0)  # without finalizing the interpreter under the library's threads
