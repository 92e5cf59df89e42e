"""Nodes of the earlier releases, from the history of this repository."""

from __future__ import annotations

import atexit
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

from tests.support.archives import extract_all
from tests.support.processes import Node, OptionValue

ROOT = Path(__file__).resolve().parents[2]
#: The first release.
COMMIT = "c48429d22edaafa6ac0de3811591f9917f22af3e"
#: The release after it.
SECOND_COMMIT = "12a6948cb3e1f375f57a0f1277afc45e330e3e36"
THIRD_COMMIT = "06737c1659f9ad0bfebea84abd8eae3fe9a2957d"
FOURTH_COMMIT = "3272ca44761e41e2b32a1dec9d2ddecc73e0305d"
FIFTH_COMMIT = "783d850f945740515840a6585a4bf38745d9cb99"
SIXTH_COMMIT = "9e05262bf8a7e89cb71c682754405016a6d25527"
SEVENTH_COMMIT = "02b1e65ede5e2f2ac9d62e4f09bf6e239a257b58"
EIGHTH_COMMIT = "335af40e102746121b8b8985383fc061e3173943"
NINTH_COMMIT = "d6edd2ce69ac44243146014572459675e38b0568"
TENTH_COMMIT = "2290bfbaf9368dcbc8e036ce0d52fd61897e076a"


@cache
def source(commit: str = COMMIT) -> Path:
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
        extract_all(archive, folder)
    return folder


class ReleasedNode(Node):
    """A ``shardkv-node`` of that version, with the packages that are installed today."""

    commit = COMMIT
    version = "0.1.0"

    def __init__(self, **options: OptionValue) -> None:
        super().__init__(**options)
        self.program = self.command()

    @classmethod
    def command(cls) -> Sequence[str]:
        """The words that start a node of this version."""
        folders = [source(cls.commit) / folder for folder in ("", "nodes", "cli")]
        found = f"PYTHONPATH={os.pathsep.join(map(str, folders))}"
        return ("env", found, sys.executable, "-m", "shardkv_cli.node")


class SecondReleasedNode(ReleasedNode):
    """A node of the second release, without its compiled data plane."""

    commit = SECOND_COMMIT


class ThirdReleasedNode(ReleasedNode):
    """A node of the third release, the first with JSON, search, time series and filters; also not compiled."""

    commit = THIRD_COMMIT


class FourthReleasedNode(ReleasedNode):
    """A node of the fourth release, the first with transactions across shards; also not compiled."""

    commit = FOURTH_COMMIT
    version = "0.4.0"


class FifthReleasedNode(ReleasedNode):
    """A node of the fifth release, the first with endpoint ports; also not compiled."""

    commit = FIFTH_COMMIT
    version = "0.5.0"


class SixthReleasedNode(ReleasedNode):
    """A node of the sixth release, the first that resumes replication after a restart; also not compiled."""

    commit = SIXTH_COMMIT
    version = "0.5.0"


class SeventhReleasedNode(ReleasedNode):
    """A node of the seventh release, the first with standbys; also not compiled."""

    commit = SEVENTH_COMMIT
    version = "0.6.0"


class EighthReleasedNode(ReleasedNode):
    """A node of the eighth release, the first that sends hints about slow requests; also not compiled."""

    commit = EIGHTH_COMMIT
    version = "0.7.0"


class NinthReleasedNode(ReleasedNode):
    """A node of the ninth release, the first with numbered offers of slots; also not compiled."""

    commit = NINTH_COMMIT
    version = "0.8.0"


class TenthReleasedNode(ReleasedNode):
    """A node of the tenth release, the first that records the leader of each shard; also not compiled."""

    commit = TENTH_COMMIT
    version = "0.9.0"


#: The releases without those modules; the second runs only in ``make wire-long``.
BEFORE_MODULES = [
    pytest.param(ReleasedNode, marks=pytest.mark.extended),
    pytest.param(SecondReleasedNode, marks=pytest.mark.long),
]
#: ``make test-all`` runs the oldest and the newest.
EACH_RELEASE = pytest.mark.parametrize(
    "release",
    [
        *BEFORE_MODULES,
        pytest.param(ThirdReleasedNode, marks=pytest.mark.long),
        pytest.param(FourthReleasedNode, marks=pytest.mark.extended),
    ],
)
