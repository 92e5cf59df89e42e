"""These tests run only in the sandbox of ``make containers``."""

import os
from collections.abc import Iterator

import pytest

from tests.containers.tools import FOLDER_VARIABLE, run

collect_ignore_glob = [] if FOLDER_VARIABLE in os.environ else ["test_*.py"]


@pytest.fixture
def podman() -> Iterator[None]:
    """Removes the containers and volumes of a test, and those that an interrupted run has left in a kept folder."""
    remove_containers()
    yield
    remove_containers()


def remove_containers() -> None:
    run("podman", "rm", "--all", "--force", "--time", 0)
    if unknown := run("podman", "ps", "--all", "--external", "--quiet").split():  # Only the storage has kept them.
        run("podman", "rm", "--force", *unknown)
    run("podman", "volume", "prune", "--force")
