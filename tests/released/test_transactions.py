"""Transactions across shards that one release has begun are finished by another."""

import shutil
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.released.unfinished import FOLDER, OPTIONS, finish
from tests.support.ports import free_port
from tests.support.processes import Node

pytestmark = [pytest.mark.wire, pytest.mark.extended]


@pytest.mark.parametrize("appendonly", ["no", "yes"], ids=["snapshot", "AOF"])
def test_the_unfinished_transactions_in_the_files_of_the_fourth_release_are_finished(
    tmp_path: Path, appendonly: str
) -> None:
    ports = {folder.name: (free_port(), free_port()) for folder in FOLDER.iterdir()}
    with ExitStack() as stack:
        nodes = []
        for name, (port, bus) in ports.items():
            conf = shutil.copytree(FOLDER / name, tmp_path / name) / "nodes.conf"
            for former, now in ports.items():
                conf.write_text(conf.read_text().replace(f":{former}@{int(former) + 10}", ":{}@{}".format(*now)))
            node = Node(dir=str(conf.parent), port=port, cluster_port=bus, appendonly=appendonly, **OPTIONS)
            nodes.append(stack.enter_context(node))
        finish(nodes)
