"""Every example runs and prints its expected output."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.wire

EXAMPLES = Path(__file__).parents[3] / "examples"
SAYS = {
    "cluster_in_a_test.py": "still there: Ada",
    "embed_engine.py": "the worker got: [b'jobs', b'paint the fence']",
    "search_documents.py": "nearest: Night trains across Europe",
    "sensor_readings.py": "48 hourly averages",
    "simulate_failure.py": "acknowledged writes lost: 0",
}


def test_every_example_is_run_by_this_test() -> None:
    """None is forgotten."""
    assert sorted(path.name for path in EXAMPLES.glob("*.py")) == sorted(SAYS)


@pytest.mark.parametrize("name", SAYS)
def test_an_example_runs_and_says_what_it_promises(name: str) -> None:
    """In a process of its own, as a reader would run it."""
    done = subprocess.run(
        [sys.executable, str(EXAMPLES / name)], capture_output=True, text=True, timeout=120, check=False
    )
    assert done.returncode == 0, done.stderr
    assert SAYS[name] in done.stdout
