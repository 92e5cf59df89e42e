"""Queries that Redis refuses because of the schema. They are refused here too, so that tests notice them."""

from typing import TYPE_CHECKING

from shardkv.errors import ReplyError
from shardkv.types.json.api import compile_path

from ..arguments import Steps, shown
from . import nodes
from .lexer import TOKENS_PER_SLICE

if TYPE_CHECKING:
    from ..schema import Schema
    from .options import QueryOptions


def check_fields(root: nodes.Node, schema: Schema, options: QueryOptions) -> Steps[None]:
    """Raises ReplyError if a part of the query asks more of a field than its definition allows."""
    by_position = options.slop >= 0 or options.in_order
    for count, node in enumerate(root.walk(), 1):
        if type(node) is nodes.Pattern:
            _check_suffixes(node, schema)
        elif type(node) is nodes.Range and node.low > node.high:
            _check_reversed(node, schema)
        elif type(node) in (nodes.Intersection, nodes.Phrase) and (
            by_position or node.slop >= 0 or node.in_order is not None
        ):
            _check_order(node, schema)
        if count % TOKENS_PER_SLICE == 0:
            yield


def _check_suffixes(node: nodes.Pattern, schema: Schema) -> None:
    """Once a field has WITHSUFFIXTRIE, a field that is searched by suffix must have it."""
    if node.fields is None or node.kind in ("PREFIX", "FUZZY"):
        return
    named = schema.text_fields(node.fields)
    if not all(field.suffix_trie for field in named) and any(field.suffix_trie for field in schema.text_fields()):
        raise ReplyError("Contains query on fields without WITHSUFFIXTRIE support")


def _check_reversed(node: nodes.Range, schema: Schema) -> None:
    """Redis looks at ranges only in an index with a TEXT or TAG field that lacks INDEXEMPTY. Others find nothing."""
    field = schema.fields.get(node.field)
    checked = any(each.kind in ("TEXT", "TAG") and not each.index_empty for each in schema.fields.values())
    if checked and field is not None:
        raise ReplyError(f"Invalid numeric range (min > max): @{shown(node.field)}:[{node.low:f} {node.high:f}]")


def _check_order(node: nodes.Node, schema: Schema) -> None:
    """JSONPath leaves the order of several matches open."""
    for field in schema.text_fields(node.fields) if schema.on_json and schema.offsets else ():
        if field.name != field.path and not compile_path(field.path).is_single:
            raise ReplyError(
                f"slop/inorder are not supported for field `{shown(field.name)}` since it has undefined ordering"
            )
