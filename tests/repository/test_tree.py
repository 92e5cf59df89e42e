"""Conventions for the source tree: layout, docstrings, names and forbidden content."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from tests.repository.sources import PACKAGES, ROOT, modules, project_files

Function = ast.FunctionDef | ast.AsyncFunctionDef

FOLDERS = {"shardkv", "nodes", "cli", "tests", "examples", "docs", ".ci", ".github"}
DRAWERS = {"util", "utils", "helper", "helpers", "misc", "common", "base", "lib"}
#: Modules that import an extension for type hints, or once the fast path exists.
AFTER_THE_DECISION = {Path("nodes/shardkv_node/clients/connections.py"), Path("shardkv/engine/fast_path/__init__.py")}

# Written with brackets so that these lines aren't found themselves.
UNFINISHED = re.compile(r"\b(TO[D]O|FIX[M]E|XX[X])\b")
OF_ONE_MACHINE = re.compile(r"(?<![\w.$}])/([w]ork|[r]oot|[h]ome/[a-z]+|[U]sers/\w+|[o]pt/wheels)/")
# A suppressed warning without a reason.
SILENCED = re.compile(r"# (type: ignor[e]|noq[a])(\[[^]]*\]|: [A-Z0-9, ]+)?\s*$")
# C leaves the fields of such a variable undefined.
BARE_STRUCT = re.compile(r"^\s+cdef (Request|Turn) \w+(, \w+)*$")
REGISTRY = re.compile(r"\b([p]ypi|[p]ythonhosted|[n]pmjs|[d]ebian)[.](org|com|net)\b", re.IGNORECASE)


def _lines_with(pattern: re.Pattern[str]) -> list[str]:
    found = []
    for path in project_files():
        try:
            text = (ROOT / path).read_text()
        except UnicodeDecodeError:
            continue
        found += [f"{path}:{n}: {line.strip()}" for n, line in enumerate(text.splitlines(), 1) if pattern.search(line)]
    return found


def _public(nodes: list[ast.stmt]) -> Iterator[Function]:
    yield from (node for node in nodes if isinstance(node, Function) and not node.name.startswith("_"))


def _nothing(found: list[str]) -> None:
    assert not found, "\n".join(["", *found])


@cache
def _classes() -> dict[str, list[ast.ClassDef]]:
    """The classes of the project by name."""
    found: dict[str, list[ast.ClassDef]] = {}
    for _, tree in modules(*PACKAGES):
        for node in tree.body:
            if isinstance(node, ast.ClassDef):
                found.setdefault(node.name, []).append(node)
    return found


def _promised(node: ast.ClassDef) -> set[str]:
    """Names of the methods that the bases of a class describe."""
    names: set[str] = set()
    for base in node.bases:
        name = ast.unparse(base).partition("[")[0].rpartition(".")[2]
        for parent in _classes().get(name, []):
            names |= {method.name for method in _public(parent.body) if ast.get_docstring(method)}
            names |= _promised(parent) if parent.name != node.name else set()
    return names


def _undocumented(tree: ast.Module) -> Iterator[Function]:
    """Public functions and methods that lack a docstring. Single statements, overloads, setters and overrides of a
    documented method need none."""
    candidates = list(_public(tree.body))
    for node in tree.body:
        if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
            candidates += [method for method in _public(node.body) if method.name not in _promised(node)]
    for function in candidates:
        marks = {ast.unparse(decorator).rpartition(".")[2] for decorator in function.decorator_list}
        twin = not marks.isdisjoint({"overload", "override", "setter"})
        if not twin and len(function.body) > 1 and not ast.get_docstring(function):
            yield function


def test_no_new_folder_stands_at_the_root() -> None:
    folders = {path.parts[0] for path in project_files() if len(path.parts) > 1}
    assert folders - FOLDERS == set()


def test_no_module_is_a_drawer_for_odds_and_ends() -> None:
    _nothing([str(path) for path in project_files() if path.suffix == ".py" and path.stem in DRAWERS])


def test_nothing_is_left_for_later_in_the_code() -> None:
    _nothing(_lines_with(UNFINISHED))


def test_no_file_names_a_path_of_one_machine() -> None:
    _nothing(_lines_with(OF_ONE_MACHINE))


def test_no_file_names_the_host_of_a_registry() -> None:
    _nothing(_lines_with(REGISTRY))


@pytest.mark.parametrize(
    ("pattern", "home"),
    [
        (r"\b(link|(link|main|pubsub)\.number) [<>]=? 0", "shardkv/cluster/events.py"),
        (r"\b(ctx|call)\.effects(, [\w.]+)* ==? ", "shardkv/state/call.py"),
    ],
)
def test_a_value_with_a_private_meaning_is_used_in_one_module(pattern: str, home: str) -> None:
    _nothing([line for line in _lines_with(re.compile(pattern)) if not line.startswith((home, "tests/"))])


def test_no_test_file_imports_another() -> None:
    """What several of them need stands in tests/support, or in a module beside them."""
    _nothing(_lines_with(re.compile(r"^\s*(from [\w.]*\btest_\w+ import|(from [\w.]+ )?import [\w., ]*\btest_)")))


def test_every_word_to_a_checker_has_its_reason_on_its_line() -> None:
    _nothing(_lines_with(SILENCED))


def test_every_module_says_what_it_is() -> None:
    _nothing([str(path) for path, tree in modules(*PACKAGES, "tests") if not ast.get_docstring(tree)])


def test_every_public_function_has_a_docstring() -> None:
    _nothing(
        [
            f"{path}:{function.lineno}: {function.name}"
            for path, tree in modules(*PACKAGES)
            for function in _undocumented(tree)
        ]
    )


def test_the_library_prints_only_when_run_as_a_program() -> None:
    found = []
    for path, tree in modules("shardkv"):
        if path.name == "__main__.py":
            continue
        guarded = [node for node in tree.body if isinstance(node, ast.If) and "__name__" in ast.unparse(node.test)]
        allowed = {id(inner) for block in guarded for inner in ast.walk(block)}
        found += [
            f"{path}:{node.lineno}"
            for node in ast.walk(tree)
            if isinstance(node, ast.Call)
            and isinstance(node.func, ast.Name)
            and node.func.id == "print"
            and id(node) not in allowed
        ]
    _nothing(found)


def test_the_name_of_every_test_is_a_sentence() -> None:
    _nothing(
        [
            f"{path}: {node.name}"
            for path, tree in modules("tests")
            for node in ast.walk(tree)
            if isinstance(node, Function) and node.name.startswith("test_") and len(node.name.split("_")) < 4
        ]
    )


def test_every_folder_of_a_package_is_a_package() -> None:
    folders = {path.parent for path, _ in modules(*PACKAGES)}
    _nothing([str(folder) for folder in sorted(folders) if not (ROOT / folder / "__init__.py").exists()])


def test_one_module_decides_whether_extensions_are_used() -> None:
    extensions = {path.with_suffix("") for path in project_files() if path.suffix == ".pyx"}
    found = []
    for path, tree in modules(*PACKAGES):
        text = (ROOT / path).read_text()
        for node in ast.walk(tree):
            if isinstance(node, ast.ImportFrom) and node.level:
                name = node.module or node.names[0].name
                imported = path.parents[node.level - 1].joinpath(*name.split("."))
                guarded = f'is_compiled("{"." * node.level}{name}"' in text
                if imported in extensions and not guarded and path not in AFTER_THE_DECISION:
                    found.append(f"{path}:{node.lineno}")
    _nothing(found)


def test_no_request_of_the_fast_path_is_declared_without_a_value() -> None:
    _nothing(_lines_with(BARE_STRUCT))


def test_the_patterns_find_what_they_forbid() -> None:
    # A pattern that can't match would pass forever.
    assert OF_ONE_MACHINE.search("open('/" + "work/x')")
    assert SILENCED.search("x  # type: ign" + "ore[misc]")
    assert BARE_STRUCT.search("    cdef Request other")
    assert UNFINISHED.search("# TO" + "DO later")
    assert REGISTRY.search("https://py" + "pi.org/simple")


def test_one_module_converts_between_bytes_and_text_without_loss() -> None:
    """Cython compiles such a conversion into one C call, so its sources may spell it out."""
    naming = [str(path) for path, _ in modules(*PACKAGES) if "surrogateescape" in (ROOT / path).read_text()]
    assert naming == ["shardkv/utf8.py"]
