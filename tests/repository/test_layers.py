"""The layers and the imports allowed between them (contracts in pyproject.toml)."""

import re
import subprocess
import sys
import tomllib
from functools import cache
from importlib.util import resolve_name
from pathlib import Path

import grimp

from tests.repository.sources import project_files

ROOT = Path(__file__).resolve().parents[2]
LINT = "import sys; from importlinter.cli import lint_imports; sys.exit(lint_imports(no_cache=True))"


def _contracts() -> list[dict[str, object]]:
    config = tomllib.loads((ROOT / "pyproject.toml").read_text())
    contracts: list[dict[str, object]] = config["tool"]["importlinter"]["contracts"]
    return contracts


@cache
def _rows() -> list[str]:
    [layers] = [contract["layers"] for contract in _contracts() if contract["name"] == "Layers"]
    assert isinstance(layers, list)
    return layers


def test_every_module_imports_only_from_rows_below_it() -> None:
    done = subprocess.run([sys.executable, "-c", LINT], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def _cython_imports(text: str, package: str) -> set[str]:
    """The absolute names that a Cython source imports or cimports."""
    found = set()
    for source, names in re.findall(r"^\s*(?:from (\S+) )?c?import (\([^)]*\)|[\w., ]+$|[\w., ]+(?= #))", text, re.M):
        prefix = resolve_name(source, package) + "." if source else ""
        found |= {prefix + name.split()[0] for name in names.strip("()").split(",") if name.strip()}
    return found


def _layer_of(module: str) -> tuple[int, str] | None:
    """Its row, and its package there."""
    layers = ((row, name.strip()) for row, names in enumerate(_rows()) for name in names.split("|"))
    return next((layer for layer in layers if f"{module}.".startswith(f"{layer[1]}.")), None)


def test_every_cython_module_imports_only_from_rows_below_it() -> None:
    # import-linter reads only Python.
    assert _cython_imports("from ...engine cimport (\n a, b as c)\ncimport d.e", "x.y.z") == {
        "x.engine.a",
        "x.engine.b",
        "d.e",
    }
    upwards = []
    for path in project_files():
        if path.suffix in (".pyx", ".pxd", ".pxi"):
            package = ".".join(path.parent.parts).removeprefix("nodes.").removeprefix("cli.")
            own = _layer_of(package)
            assert own is not None, path
            for name in _cython_imports((ROOT / path).read_text(), package):
                if (layer := _layer_of(name)) not in (None, own) and layer[0] <= own[0]:
                    upwards.append(f"{path}: {name}")
    assert upwards == []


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
def _graph() -> grimp.ImportGraph:
    """All imports, including those for type hints."""
    graph = grimp.build_graph("shardkv", "shardkv_node", "shardkv_cli", "shardkv_testing", cache_dir=None)
    # The root package re-exports the test API on first use (``shardkv.client``). Nothing in the library uses that.
    for module in graph.find_modules_directly_imported_by("shardkv"):
        if module.startswith("shardkv_testing"):
            graph.remove_import(importer="shardkv", imported=module)
    return graph


def _cycles() -> list[list[str]]:
    """Groups of modules that import each other, directly or indirectly."""
    graph = _graph()
    users = {module: graph.find_downstream_modules(module) for module in graph.modules}
    found = {frozenset({module, *(other for other in users[module] if module in users[other])}) for module in users}
    return sorted(sorted(cycle) for cycle in found if len(cycle) > 1)


def test_no_imports_form_a_cycle_even_for_type_hints() -> None:
    assert _cycles() == []


def test_the_state_names_no_higher_layer_even_in_type_hints() -> None:
    rows = _rows()
    higher = rows[: rows.index("shardkv.state")]
    exists = _graph().direct_import_exists
    assert [row for row in higher if exists(importer="shardkv.state", imported=row, as_packages=True)] == []
