"""Short runs of ``tests.faults.power_cuts``."""

import re
import subprocess
import sys

import pytest

from tests.faults.power_cuts.device import why_not

pytestmark = [pytest.mark.wire, pytest.mark.extended]


def run(file_system: str, *words: object) -> subprocess.CompletedProcess[str]:
    if reason := why_not(file_system):
        pytest.skip(reason)
    command = [sys.executable, "-m", "tests.faults.power_cuts", "--file-system", file_system, *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("file_system", "cuts"),
    [("ext4", 10), *(pytest.param(name, 500, marks=pytest.mark.long) for name in ("ext4", "xfs"))],
)
def test_power_cuts_lose_no_acknowledged_write(file_system: str, cuts: int, seed: int) -> None:
    done = run(file_system, "--cuts", cuts, "--seed", seed)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.long
def test_a_default_cluster_loses_nothing_in_power_cuts_of_one_host_and_of_all(seed: int) -> None:
    done = run("ext4", "--cluster", "--cuts", 30, "--seed", seed)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(
    "part", ["journal", *(pytest.param(name, marks=pytest.mark.long) for name in ("fsync", "completion"))]
)
def test_the_cuts_notice_a_node_that_leaves_out_a_step(part: str, seed: int) -> None:
    done = run("ext4", "--cuts", 100, "--seed", seed, "--without", part)
    assert re.search("has lost writes|is damaged|The AOF was changed|check-aof", done.stderr), done.stdout + done.stderr
