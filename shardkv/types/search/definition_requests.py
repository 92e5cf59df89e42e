"""The requests that recreate an index, in a form that Redis reads as it is meant.

FT.CREATE has no separator between fields, so it cannot say that a field ``weight`` follows a TEXT field.
"""

from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise

from .schema import Field, Schema
from .schema_parser import may_follow


def requests_of(schema: Schema) -> Iterator[list[bytes]]:
    """FT.CREATE, an FT.ALTER for each field that cannot follow the one before, and the synonyms."""
    runs: list[list[Field]] = []
    for field in schema.fields.values():
        if not runs or not may_follow(runs[-1][-1], field):
            runs.append([])
        runs[-1].append(field)
    yield replace(schema, fields={field.name: field for field in runs[0]}).words()
    for run in runs[1:]:
        yield [b"FT._ALTERIFNX", schema.name, b"SCHEMA", b"ADD", *(word for field in run for word in field.words())]
    members: dict[bytes, list[bytes]] = {}
    for term, groups in sorted(schema.synonyms.items()):
        for group in groups:
            members.setdefault(group, []).append(term)
    for group, terms in sorted(members.items()):
        repeated = terms[:1] if terms[0].upper() == b"SKIPINITIALSCAN" else []  # the first is taken for the option
        yield [b"FT.SYNUPDATE", schema.name, group, *repeated, *terms]


def unambiguous_order(schema: Schema) -> list[Field]:
    """The fields in an order that one FT.CREATE can express, if there is one; usually their own."""
    ordered: list[Field] = []
    for field in schema.fields.values():
        places = range(len(ordered), -1, -1)
        at = next((at for at in places if _fits([*ordered[max(0, at - 1) : at], field, *ordered[at : at + 1]])), None)
        ordered.insert(len(ordered) if at is None else at, field)
    return ordered


def _fits(fields: list[Field]) -> bool:
    return all(may_follow(*pair) for pair in pairwise(fields))
