"""The third release accepted names of search fields that FT.CREATE now refuses. Its files keep their indexes."""

from pathlib import Path

import pytest

from tests.released.released import V0_1_THIRD
from tests.support.processes import Node, wait_for

pytestmark = [pytest.mark.wire, pytest.mark.extended]

DEFINITIONS = [
    ("FT.CREATE", "empty", "SCHEMA", "", "TEXT"),
    ("FT.CREATE", "alias", "SCHEMA", "t", "AS", "", "TEXT"),
    ("FT.CREATE", "name", "SCHEMA", "a\0b", "TEXT"),
    ("FT.CREATE", "path", "SCHEMA", "a\0b", "AS", "a", "TEXT"),
    ("FT.CREATE", "added", "SCHEMA", "n", "NUMERIC"),
    ("FT.ALTER", "added", "SCHEMA", "ADD", "", "TEXT", "a\0b", "TAG"),
]
INDEXES = sorted({words[1] for words in DEFINITIONS})


def described(node: Node) -> dict[str, object]:
    """The fields of each index, which must find the document."""
    with node.client() as client:
        for name in INDEXES:
            assert client.must("FT.SEARCH", name, "whale", "NOCONTENT") == [1, b"doc"], name
        infos = {name: client.must("FT.INFO", name) for name in INDEXES}
    return {name: info[info.index("attributes") + 1] for name, info in infos.items()}


def rewrite(node: Node) -> None:
    with node.client() as client:
        client.must("BGREWRITEAOF")
        wait_for(lambda: b"aof_rewrite_in_progress:0" in client.must("INFO", "persistence"))


@pytest.mark.parametrize("kept_in", ["snapshot", "commands", "base", "base of commands"])
def test_indexes_with_empty_names_and_nul_bytes_are_opened_and_written_again(kept_in: str, tmp_path: Path) -> None:
    options = {
        "dir": str(tmp_path),
        "save": "3600 1" if kept_in == "snapshot" else "",
        "appendonly": "no" if kept_in == "snapshot" else "yes",
        "aof_use_rdb_preamble": "no" if kept_in == "base of commands" else "yes",
    }
    found = []
    for kind in (V0_1_THIRD, Node, Node):
        with kind(**options) as node:
            if not found:
                with node.client() as client:
                    for words in DEFINITIONS:
                        client.must(*words)
                    client.must("HSET", "doc", "", "whale", "t", "whale", "a\0b", "whale")
            found.append(described(node))
            if kept_in.startswith("base"):
                rewrite(node)
            node.terminate()
    assert found == [found[0]] * 3
