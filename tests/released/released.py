"""Nodes of the earlier releases, from the history of this repository."""

import atexit
import hashlib
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Sequence
from functools import cache
from io import BytesIO
from pathlib import Path

import pytest

from tests.support.debian_packages import run
from tests.support.processes import Node, OptionValue

ROOT = Path(__file__).resolve().parents[2]


@cache
def source(commit: str) -> Path:
    """The files of that version, in a temporary folder. Raises RuntimeError where the history is not at hand."""
    packed = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if packed.returncode:
        raise RuntimeError(
            f"These tests run the released version beside today's, and commit {commit} is not here: they need a clone "
            f"with the whole history (git fetch --unshallow). git says: {packed.stderr.decode().strip()}"
        )
    folder = Path(tempfile.mkdtemp(prefix="shardkv-released-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    with tarfile.open(fileobj=BytesIO(packed.stdout)) as archive:
        archive.extractall(folder)
    return folder


class ReleasedNode(Node):
    """A ``shardkv-node`` of a release, without its compiled parts, and with the packages that are installed today."""

    ordinal: str  #: the name of its folder in ``data``
    version: str
    commit: str

    def __init__(self, **options: OptionValue) -> None:
        super().__init__(**options)
        self.program = self.command()

    @classmethod
    def command(cls) -> Sequence[str]:
        """The words that start a node of this version."""
        folders = [source(cls.commit) / folder for folder in ("", "nodes", "cli")]
        found = f"PYTHONPATH={os.pathsep.join(map(str, folders))}"
        return ("env", found, sys.executable, "-m", "shardkv_cli.node")


def install(release: type[ReleasedNode], folder: Path) -> Path:
    """Compile and install a release below that folder, unless it is there, and return its Python. Raises Failed."""
    home = folder / f"{release.commit}-{hashlib.sha256(sys.version.encode()).hexdigest()[:8]}"
    python = home / "bin" / "python"
    if not (home / "bin" / "shardkv-node").exists():
        print(f"compiling {release.version} into {home}", file=sys.stderr, flush=True)
        run(sys.executable, "-m", "venv", "--clear", str(home))
        run("env", "SHARDKV_COMPILED=1", str(python), "-m", "pip", "install", "-q", str(source(release.commit)))
    return python


def _release(ordinal: str, version: str, commit: str) -> type[ReleasedNode]:
    return type(ordinal, (ReleasedNode,), {"ordinal": ordinal, "version": version, "commit": commit})


#: CHANGELOG.md says what each has added. A new one needs its line here, and the files that
#: ``launched.py`` stores.
RELEASES = (
    V0_1 := _release("first", "0.1.0", "c48429d22edaafa6ac0de3811591f9917f22af3e"),
    V0_1_SECOND := _release("second", "0.1.0", "12a6948cb3e1f375f57a0f1277afc45e330e3e36"),
    V0_1_THIRD := _release("third", "0.1.0", "06737c1659f9ad0bfebea84abd8eae3fe9a2957d"),
    V0_4 := _release("fourth", "0.4.0", "3272ca44761e41e2b32a1dec9d2ddecc73e0305d"),
    V0_5_EARLY := _release("fifth", "0.5.0", "783d850f945740515840a6585a4bf38745d9cb99"),
    V0_5 := _release("sixth", "0.5.0", "9e05262bf8a7e89cb71c682754405016a6d25527"),
    V0_6 := _release("seventh", "0.6.0", "02b1e65ede5e2f2ac9d62e4f09bf6e239a257b58"),
    V0_7 := _release("eighth", "0.7.0", "335af40e102746121b8b8985383fc061e3173943"),
    V0_8 := _release("ninth", "0.8.0", "d6edd2ce69ac44243146014572459675e38b0568"),
    V0_9 := _release("tenth", "0.9.0", "2290bfbaf9368dcbc8e036ce0d52fd61897e076a"),
    V0_10 := _release("eleventh", "0.10.0", "ea4807c1fa6d3561cad7454219925a97e41da00a"),
    V0_11 := _release("twelfth", "0.11.0", "c61bc9b63e6e545e0ffae287133f1d7e226e4634"),
    V0_12 := _release("thirteenth", "0.12.0", "103489ea593bf476274b1a4c05355617c0bbf62a"),
)
OLDEST, LAST = RELEASES[0], RELEASES[-1]


def _cases(releases: Sequence[type[ReleasedNode]]) -> list[object]:
    """CI runs the oldest and the last release, and ``make wire-long`` the others."""
    marks = {OLDEST: pytest.mark.extended, LAST: pytest.mark.extended}
    return [pytest.param(release, marks=marks.get(release, pytest.mark.long)) for release in releases]


def is_since(first: type[ReleasedNode], release: type[ReleasedNode]) -> bool:
    return RELEASES.index(release) >= RELEASES.index(first)


EACH_RELEASE = pytest.mark.parametrize("release", _cases(RELEASES))
