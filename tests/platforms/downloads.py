"""What other platforms need, unpacked into the virtual environment: nothing is installed on the system."""

import shutil
import sys
import tempfile
import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import Final
from zlib import crc32

from packaging.requirements import Requirement

from tests.repository.sources import ROOT
from tests.support.debian_packages import Apt, run

HOME: Final = Path(sys.prefix) / "platforms"


def once(name: str, fill: Callable[[Path], object]) -> Path:
    """A folder that ``fill`` has filled, in this run or an earlier one."""
    folder = HOME / name
    if not (folder / ".complete").exists():
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        fill(folder)
        (folder / ".complete").touch()
    return folder


def debian(name: str, *packages: str, architecture: str = "", release: str = "") -> Path:
    """The root folder of Debian packages. Those of this system's release come with the dependencies that it lacks."""

    def unpack(root: Path) -> None:
        with tempfile.TemporaryDirectory(dir=HOME) as place:
            if release:
                sources = Apt(Path(place, "system")).debian(release)
                archives = Apt(Path(place, release), sources).download(*packages)
                archives = [archive for archive in archives if archive.name.partition("_")[0] in packages]
            elif architecture:
                archives = Apt(Path(place), architecture=architecture).download(*packages)
            else:
                archives = Apt(Path(place), beside=True).download("--reinstall", *packages)
            for archive in archives:
                run("dpkg-deb", "--extract", str(archive), str(root))

    return once(name, unpack)


def requirements(**markers: str) -> list[str]:
    """The dependencies of shardkv where these environment markers hold."""
    listed = map(Requirement, tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"])
    return [f"{each.name}{each.specifier}" for each in listed if not each.marker or each.marker.evaluate(markers)]


def wheels(name: str, python: str, tags: list[str], packages: list[str], *, install: bool = True) -> Path:
    """A folder with packages for another platform, installed or as wheels. Fails if one would need a compiler there."""
    wanted = ["--only-binary=:all:", f"--python-version={python}", *(f"--platform={tag}" for tag in tags), *packages]
    verb = ("install", "--no-compile", "--target") if install else ("download", "--dest")
    name = f"{name}-{crc32(repr(wanted).encode()):08x}"
    return once(name, lambda folder: run(sys.executable, "-m", "pip", "-q", *verb, str(folder), *wanted))
