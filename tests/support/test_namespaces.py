"""No test of a partition is left out in silence where they are required."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]


@pytest.mark.parametrize("module", ["tests.support.namespaces", "tests.faults.storm"])
@pytest.mark.parametrize("required", ["", "1"])
def test_without_ip_they_fail_only_if_they_are_required(module, required, tmp_path):
    environment = {"PATH": str(tmp_path), "SHARDKV_REQUIRE_NAMESPACES": required}
    words = [sys.executable, "-m", module]
    done = subprocess.run(words, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert (done.returncode, "iproute2" in done.stdout + done.stderr) == (len(required), True), done.stderr
    assert "Traceback" not in done.stderr


def test_the_nightly_workflow_has_a_job_for_each_target_of_the_search():
    (targets,) = re.findall(r"--keep-going (.*)", (ROOT / "Makefile").read_text())
    assert f"target: [{', '.join(targets.split())}]" in (ROOT / ".github/workflows/search.yml").read_text()
