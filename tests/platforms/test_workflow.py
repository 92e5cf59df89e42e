"""The workflow for GitHub Actions, which cannot be run here."""

import re

import pytest

from tests.pythons.environments import run
from tests.repository.sources import ROOT
from tests.support import conda_packages

WORKFLOW = ROOT / ".github/workflows/ci.yml"


@pytest.mark.long
def test_actionlint_finds_nothing_in_the_workflow() -> None:
    assert run(conda_packages.install("actionlint") / "bin/actionlint", WORKFLOW) == ""


def test_the_files_that_the_workflow_names_exist() -> None:
    paths = re.findall(r"tests/\S+", WORKFLOW.read_text())
    assert paths
    assert [path for path in paths if not (ROOT / path).exists()] == []
