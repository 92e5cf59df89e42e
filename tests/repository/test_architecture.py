"""The files and functions that docs/architecture.md points to exist."""

import re

from tests.repository.sources import ROOT

PAGE = (ROOT / "docs/architecture.md").read_text()
RULES = PAGE.split("## The cluster's safety rules")[1].split("\n## ")[0]


def test_every_path_on_the_page_exists() -> None:
    paths = re.findall(r"`((?:shardkv|nodes|cli|tests)/[\w./]*)`", PAGE)
    assert paths
    assert [path for path in paths if not (ROOT / path).exists()] == []


def test_every_function_is_in_the_file_that_the_page_names() -> None:
    named = re.findall(r"`(\w+)` in `([\w/]+/\w+\.pyx?)`", PAGE.replace(RULES, ""))
    assert named
    assert [name for name, path in named if not re.search(rf"def (\w+ )?{name}\(", (ROOT / path).read_text())] == []


def test_each_safety_rule_names_a_function_and_a_simulation_that_exist():
    rows = [re.findall(r"`(\w+)` in `([\w./]+)`", line) for line in RULES.splitlines() if line.startswith("| ")][1:]
    assert rows
    for row in rows:
        for folder, (name, file) in zip(("shardkv/cluster", "tests/sim"), row, strict=True):
            assert f"def {name}(" in (ROOT / folder / file).read_text(), (name, file)
