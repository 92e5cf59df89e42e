"""conda-forge's Python for Windows, under Debian's Wine."""

import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.support import conda_packages

from .downloads import debian, once, requirements, wheels

PYTHON: Final = "3.14"
_MARKERS: Final = {"sys_platform": "win32", "os_name": "nt", "python_version": PYTHON}


def packages(*others: str) -> Path:
    """The wheels of the dependencies and of other packages. pip evaluates their own markers for this system, so what
    they need only on Windows is named here."""
    wanted = [*requirements(**_MARKERS), *others, "cffi", "colorama", "tzdata"]
    return wheels("windows-wheels", PYTHON, ["win_amd64"], wanted, install=False)


def windows_path(path: Path) -> str:
    return "Z:" + str(path).replace("/", "\\")


def _avoid_missing_functions(home: Path) -> None:
    """This Wine lacks CopyFile2, and a function for asking WMI. The standard library can do without both."""
    (home / "DLLs/_wmi.pyd").unlink(missing_ok=True)
    # Not in sitecustomize, which pip replaces while it builds.
    module = home / "Lib/shutil.py"
    source = module.read_bytes()
    module.unlink()  # it is a hard link into conda's cache
    module.write_bytes(source.replace(b'hasattr(_winapi, "CopyFile2")', b"False"))


@contextmanager
def running() -> Iterator[tuple[Path, Callable[..., subprocess.CompletedProcess[str]]]]:
    """The path of python.exe, and a function that runs a Windows program. Wine's server ends with the block."""
    root = debian("wine", "wine64", "wine", "libz-mingw-w64")
    home = conda_packages.install(f"python={PYTHON}", "win-64")
    _avoid_missing_functions(home)
    libraries = root / "usr/lib/x86_64-linux-gnu"
    shutil.copy(root / "usr/x86_64-w64-mingw32/lib/zlib1.dll", libraries / "wine/x86_64-windows")
    loader, server = root / "usr/lib/wine/wine64", root / "usr/lib/wine/wineserver"
    server.unlink()  # a script that looks for the server among the system's files
    server.symlink_to("wineserver64")
    environment = {
        "PATH": os.defpath,
        "LANG": "C.UTF-8",
        "LD_LIBRARY_PATH": f"{libraries}:{root}/lib/x86_64-linux-gnu",
        "WINELOADER": str(loader),
        "WINESERVER": str(server),
        "WINEPREFIX": str(once("wine-prefix", lambda _: None)),
        "WINEPATH": f"{windows_path(home)};{windows_path(home / 'Library/bin')}",
        "WINEDLLOVERRIDES": "mscoree=;mshtml=",  # it would offer to download them
        "WINEDEBUG": "-all",
    }

    def run(program: Path, *words: str | Path, folder: Path, **variables: str) -> subprocess.CompletedProcess[str]:
        line = [loader, program, *(windows_path(word) if isinstance(word, Path) else word for word in words)]
        streams = {"input": "", "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "errors": "replace"}
        return subprocess.run(["nice", *line], cwd=folder, env=environment | variables, check=False, **streams)

    try:
        # Wine's services start now and stay, so that they do not inherit a program's pipes.
        for line in ([server, "--persistent"], [loader, "wineboot"]):
            subprocess.run(line, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=True)
        yield home / "python.exe", run
    finally:
        subprocess.run([server, "--kill"], env=environment, check=False)
