"""Compiled code and Python agree on the type of every field that they share.

The Python class annotates the field as ``SharedField[list[int]]``, so mypy checks all that is assigned to it.
The compiled code names the same type in ``list_field(Class, b"name", b"list[int]")``. These tests compare the two,
and check that ``list_field`` is the right function for that type. Cython then refuses every use as another type.
"""

import ast
import re
import subprocess
import sys
from functools import cache
from pathlib import Path

from tests.repository.shared_fields import annotated_fields, class_named, compiled_sources, definition_of
from tests.repository.sources import PACKAGES, ROOT, modules

#: The kinds of offsets, such as ``list`` and ``optional_int``.
KINDS = re.findall(r'(\w+)_field "find_field"', (ROOT / "shardkv/values/fields.pxd").read_text())
CALL = re.compile(rf"\b({'|'.join(KINDS)})_field\(")
USE = re.compile(CALL.pattern + r'([\w.]+), b"(\w+)", b"([^"]+)"\)')
#: An accessor whose result is cast to a built-in type, or is given to one of CPython's unchecked macros.
CAST = re.compile(
    r"(?:<(list|dict|tuple|bytes|bytearray|str|array)>(?:<object>)?|\bPy(List|Dict|Tuple|Bytes|ByteArray)_(?!Check|From)\w+\()"
    r"(field(?:_\w+)?|borrow_\w+)\("
)


def compiled_lines():
    for path in compiled_sources():
        name = path.relative_to(ROOT)
        for number, line in enumerate(path.read_text().splitlines(), 1):
            yield path, f"{name}:{number}", line


@cache
def uses():
    """For each offset: its place, the class that has the slot, the field, the expected type, and the offset's kind."""
    found = []
    for path, place, line in compiled_lines():
        calls = USE.findall(line)
        assert len(calls) == len(CALL.findall(line)), f"{place}: name the class, field and type literally"
        for kind, owner, name, expected in calls:
            slot = getattr(class_named(path, owner), name, None)
            assert hasattr(slot, "__objclass__"), f"{place}: {owner} has no {name} in its __slots__"
            found.append((place, slot.__objclass__, name, expected, kind))
    return found


def kind_for(owner, annotation):
    """The kind of offset that a field of this type needs. Aliases are looked up in the module of its class."""
    node = ast.parse(annotation.removesuffix(" | None"), mode="eval").body
    name = ast.unparse(node.value if isinstance(node, ast.Subscript) else node)
    if (meant := vars(sys.modules[owner.__module__]).get(name)) is not None:
        meant = getattr(meant, "__value__", meant)
        name = "tuple" if hasattr(meant, "_fields") else meant.__name__
    kind = f"optional_{name}" if annotation.endswith(" | None") else name
    return kind if kind in KINDS else "object"


def wrong_casts(line):
    return [accessor for cast, macro, accessor in CAST.findall(line) if accessor != f"borrow_{cast or macro.lower()}"]


def file_of(owner):
    return Path(sys.modules[owner.__module__].__file__).relative_to(ROOT)


def test_every_field_that_compiled_code_accesses_is_shared_with_the_same_type():
    wrong = []
    for place, owner, name, expected, _ in uses():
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
    assert marked - {(file_of(owner), owner.__name__, name) for _, owner, name, *_ in uses()} == set()


def test_every_offset_has_the_type_of_its_field():
    wrong = [
        f"{place}: {owner.__name__}.{name} holds {expected}, so it needs {needed}_field"
        for place, owner, name, expected, kind in uses()
        if kind != (needed := kind_for(owner, expected))
    ]
    assert not wrong, "\n".join(["", *wrong])


def test_no_cast_gets_around_the_type_of_an_offset():
    assert wrong_casts("<list>field_get(a, B), PyDict_Next(borrow_list(a, C))") == ["field_get", "borrow_list"]
    assert [place for _, place, line in compiled_lines() if wrong_casts(line)] == []


def test_cython_refuses_each_use_of_a_tuple_field_as_another_type(tmp_path):
    right = [
        "from shardkv.values.fields cimport *",
        "cdef PyObject *acks = NULL",
        'cdef TupleField AWAITED = tuple_field(object, b"_awaited", b"tuple[Acked, ...]")',
        "field_set_tuple(acks, AWAITED, field_tuple(acks, AWAITED))",
    ]
    wrong = [
        "field_list(acks, AWAITED)",
        "borrow_list(acks, AWAITED)",
        "field_list_size(acks, AWAITED)",
        "field_set_list(acks, AWAITED, [])",
        "field_int(acks, AWAITED)",
        "<list>field_get(acks, AWAITED)",
        "cdef ListField OTHER = AWAITED",
    ]
    lines = right + wrong
    (tmp_path / "uses.pyx").write_text("\n".join(lines))
    command = [sys.executable, "-m", "cython", "-3", "-I", ROOT, "uses.pyx"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    errors = re.findall(r"^uses.pyx:(\d+):\d+: (.*)", done.stderr, re.MULTILINE)
    assert done.returncode == 1
    assert [lines[int(number) - 1] for number, _ in errors] == wrong, done.stderr
    assert all("Cannot assign type 'TupleField'" in message for _, message in errors)
