"""The files and functions that docs/architecture.md points to exist."""

from __future__ import annotations

import re

from tests.repository.sources import ROOT

PAGE = (ROOT / "docs/architecture.md").read_text()


def test_every_path_on_the_page_exists() -> None:
    paths = re.findall(r"`((?:shardkv|nodes|cli|tests)/[\w./]*)`", PAGE)
    assert paths
    assert [path for path in paths if not (ROOT / path).exists()] == []


def test_every_function_is_in_the_file_that_the_page_names() -> None:
    named = re.findall(r"`(\w+)` in `([\w/]+/\w+\.pyx?)`", PAGE)
    assert named
    assert [name for name, path in named if not re.search(rf"def (\w+ )?{name}\(", (ROOT / path).read_text())] == []
