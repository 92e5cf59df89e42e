"""The layers and the imports allowed between them (contracts in pyproject.toml)."""

from __future__ import annotations

import re
import subprocess
import sys
import tomllib
from functools import cache
from pathlib import Path

import grimp

ROOT = Path(__file__).resolve().parents[2]
LINT = "import sys; from importlinter.cli import lint_imports; sys.exit(lint_imports(no_cache=True))"


def _contracts() -> list[dict[str, object]]:
    config = tomllib.loads((ROOT / "pyproject.toml").read_text())
    contracts: list[dict[str, object]] = config["tool"]["importlinter"]["contracts"]
    return contracts


def _rows() -> list[str]:
    [layers] = [contract["layers"] for contract in _contracts() if contract["name"] == "Layers"]
    assert isinstance(layers, list)
    return layers


def test_every_module_imports_only_from_rows_below_it() -> None:
    done = subprocess.run([sys.executable, "-c", LINT], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_every_part_of_the_library_stands_in_a_row() -> None:
    # A layers contract says nothing about modules that it doesn't name.
    named = {name.strip() for row in _rows() for name in re.split(r"[|:]", row)}
    parts = {
        path.stem for path in (ROOT / "shardkv").iterdir() if path.suffix == ".py" or (path / "__init__.py").exists()
    }
    assert {f"shardkv.{part}" for part in parts - {"__init__", "__main__"}} - named == set()


def test_the_library_is_kept_from_the_world() -> None:
    [forbidden] = [contract["forbidden_modules"] for contract in _contracts() if contract["type"] == "forbidden"]
    assert isinstance(forbidden, list)
    assert {"trio", "socket", "time", "os", "random", "click", "threading"} <= set(forbidden)


@cache
def _circles(*, typing: bool) -> list[list[str]]:
    """Modules that import each other, directly or by way of others; with ``typing`` also for their annotations."""
    graph = grimp.build_graph(
        "shardkv", "shardkv_node", "shardkv_cli", exclude_type_checking_imports=not typing, cache_dir=None
    )
    below = {module: graph.find_downstream_modules(module) for module in graph.modules}
    found = {
        frozenset({module, *(other for other in below[module] if module in below[other])}) for module in graph.modules
    }
    return sorted(sorted(circle) for circle in found if len(circle) > 1)


def test_no_two_modules_import_each_other() -> None:
    assert _circles(typing=False) == []


def test_modules_that_know_each_others_types_live_in_one_part_of_the_house() -> None:
    for circle in _circles(typing=True):
        parts = {
            ".".join(module.split(".")[:2]) if module.startswith("shardkv.") else "shardkv_node" for module in circle
        }
        assert len(parts) == 1, circle


#: The import cycles that type hints still form, each by its central module, with its size. They may only shrink.
HINT_CYCLES = {"shardkv.keyspace.database": 4}


def test_cycles_of_type_hints_only_shrink() -> None:
    for circle in _circles(typing=True):
        assert len(circle) <= max(HINT_CYCLES.get(module, 0) for module in circle), circle
