"""The Python names of docs/interfaces.md exist, and include all that the pages and examples of two releases show."""

import re
import subprocess
from importlib import import_module

import pytest

import shardkv
import shardkv.module
from tests.released.released import LAST, ROOT

PAGE = (ROOT / "docs/interfaces.md").read_text()
OFFERED = {
    (module, name)
    for module, names in re.findall(r"^\| `([\w.]+)` \| ([^|]+)", PAGE, re.MULTILINE)
    for name in re.findall(r"`(\w+)`", names)
}


def shown_in(text: str) -> set[tuple[str, str]]:
    """The names that a text imports, calls or runs. A fixture is also called shardkv, so its commands are left out."""
    imports = re.findall(r"\bfrom (shardkv[\w.]*) import (\([^)]*\)|[\w, ]+)", text)
    shown = {(module, name) for module, names in imports for name in re.findall(r"\w+", names)}
    shown |= {("shardkv", name) for name in re.findall(r"\bshardkv\.([A-Z]\w+|\w*client|simulate)\b", text)}
    return shown | {(module, "main") for module in re.findall(r"-m (shardkv_cli[\w.]+)", text)}


def test_every_listed_name_can_be_imported():
    assert len(OFFERED) > 40
    assert [(module, name) for module, name in sorted(OFFERED) if not hasattr(import_module(module), name)] == []


@pytest.mark.parametrize("module", [shardkv, shardkv.module], ids=lambda module: module.__name__)
def test_every_exported_name_is_listed(module):
    assert {(module.__name__, name) for name in module.__all__} - OFFERED == set()


@pytest.mark.parametrize("revision", [[LAST.commit], []], ids=["last", "this"])
def test_every_name_that_a_page_or_an_example_has_shown_is_listed(revision):
    words = ["git", "grep", "-hI", "", *revision, "--", "README.md", "docs/*.md", "examples"]
    shown = shown_in(subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=True).stdout)
    assert shown
    assert shown - OFFERED == set()
