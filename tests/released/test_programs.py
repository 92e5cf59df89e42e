"""Programs that were written for the last release run with today's packages."""

import os
import subprocess
import sys

import pytest
from shardkv_cli.other_processes import start_time

from tests.released.released import LAST, source

pytestmark = pytest.mark.wire

#: The examples, and what each says.
SAID = {
    "cluster_in_a_test.py": "still there: Ada",
    "embed_engine.py": "the worker got: [b'jobs', b'paint the fence']",
    "simulate_failure.py": "acknowledged writes lost: 0",
}


@pytest.mark.parametrize("name", SAID)
def test_an_example_of_the_released_version_says_what_it_promised(name: str) -> None:
    words = [sys.executable, str(source(LAST.commit) / "examples" / name)]
    done = subprocess.run(words, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    assert SAID[name] in done.stdout


def test_a_process_is_recognized_by_the_start_time_that_the_last_release_has_recorded() -> None:
    """Otherwise ``down`` would not find the launcher that has run since before the upgrade."""
    code = f"from shardkv_cli.platforms import start_time; print(start_time({os.getpid()}))"
    recorded = subprocess.check_output([*LAST.command()[:-2], "-c", code], cwd="/", text=True)
    assert recorded.strip() == start_time(os.getpid())
