"""Compiled code and Python agree on the type of every field that they share.

The Python class annotates the field as ``SharedField[list[int]]``, so mypy checks all that is assigned to it.
The compiled code names the same type in ``field_offset(Class, b"name", b"list[int]")``. These tests compare the two.
"""

from __future__ import annotations

import ast
import re
import sys
from functools import cache
from pathlib import Path

from tests.repository.shared_fields import annotated_fields, class_named, compiled_sources, definition_of
from tests.repository.sources import PACKAGES, ROOT, modules

USE = re.compile(r'field_offset\(([\w.]+), b"(\w+)", b"([^"]+)"\)')


@cache
def uses():
    """For each call of ``field_offset``: its place, the class that has the slot, the field, and the expected type."""
    found = []
    for path in compiled_sources():
        for number, line in enumerate(path.read_text().splitlines(), 1):
            place, calls = f"{path.relative_to(ROOT)}:{number}", USE.findall(line)
            assert len(calls) == line.count("field_offset("), f"{place}: name the class, field and type literally"
            for kind, name, expected in calls:
                slot = getattr(class_named(path, kind), name, None)
                assert hasattr(slot, "__objclass__"), f"{place}: {kind} has no {name} in its __slots__"
                found.append((place, slot.__objclass__, name, expected))
    return found


def file_of(owner):
    return Path(sys.modules[owner.__module__].__file__).relative_to(ROOT)


def test_every_field_that_compiled_code_accesses_is_shared_with_the_same_type():
    wrong = []
    for place, owner, name, expected in uses():
        node, definition = definition_of(owner, name)
        declared = "no annotation" if node is None else ast.unparse(node.annotation)
        if declared != f"SharedField[{expected}]":
            where = f"{file_of(owner)}:{(node or definition).lineno}"
            wrong.append(
                f"{where}: {owner.__name__}.{name} has {declared}, but {place} relies on SharedField[{expected}]"
            )
    assert len(uses()) > 200
    assert not wrong, "\n".join(["", *wrong])


def test_no_other_field_is_marked_as_shared():
    marked = {
        (path, definition.name, name)
        for path, tree in modules(*PACKAGES)
        for definition in tree.body
        if isinstance(definition, ast.ClassDef)
        for name, node in annotated_fields(definition).items()
        if ast.unparse(node.annotation).startswith("SharedField[")
    }
    assert marked - {(file_of(owner), owner.__name__, name) for _, owner, name, _ in uses()} == set()
