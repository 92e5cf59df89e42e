"""Each record of the cluster machine's state is written by one module only (``shardkv/cluster/core.py``)."""

import ast
from collections import defaultdict

from shardkv.cluster.peers import Peer
from tests.repository.sources import modules

#: All modules add effects, and a test of its own checks the parts of a peer.
SHARED = {"peers", "out"}
#: These fields hold several records each.
GROUPS = {"as_replica", "as_primary", "as_copy", "as_id", "bus"}
CHANGING_METHODS = {"add", "append", "clear", "discard", "extend", "pop", "popitem", "remove", "setdefault", "update"}


def _path_of(node, aliases):
    """The names in an expression such as ``core.health.due``, with a local name replaced by its meaning."""
    names = []
    while isinstance(node, ast.Attribute | ast.Subscript):
        names = [node.attr, *names] if isinstance(node, ast.Attribute) else names
        node = node.value
    names = [*aliases.get(node.id, [node.id]), *names] if isinstance(node, ast.Name) else []
    return ["core", *names[2:]] if names[:2] == ["self", "_core"] else names


def _aliases(function, is_core):
    """The local names that stand for the state or a part of it."""
    aliases = {"self": ["core"]} if is_core else {}
    for node in ast.walk(function):
        for target in node.targets if isinstance(node, ast.Assign) else ():
            are_tuples = isinstance(target, ast.Tuple) and isinstance(node.value, ast.Tuple)
            pairs = zip(target.elts, node.value.elts, strict=False) if are_tuples else [(target, node.value)]
            for name, value in pairs:
                if isinstance(name, ast.Name) and isinstance(value, ast.Attribute):
                    aliases[name.id] = _path_of(value, aliases)
    return aliases


def _written_paths(function, is_core):
    """What a function replaces or changes, other than by calling a method that the project defines."""
    aliases = _aliases(function, is_core)
    for node in ast.walk(function):
        is_target = isinstance(node, ast.Attribute | ast.Subscript) and not isinstance(node.ctx, ast.Load)
        if is_target or (isinstance(node, ast.Attribute) and node.attr in CHANGING_METHODS):
            yield _path_of(node, aliases)


def written_records(function, is_core=False):
    """The records of ``Core`` that a function writes, and the groups that it replaces."""
    paths = (path for path in _written_paths(function, is_core) if len(path) > 1 and path[0] == "core")
    return [".".join(path[1 : 3 if path[1] in GROUPS else 2]) for path in paths]


def written_peer_parts(function, is_core=False):
    """The fields of ``Peer`` that a function writes. Any local name that has such a field counts as a peer."""
    for path in _written_paths(function, is_core):
        owner, *rest = path[1:] if path[:2] == ["core", "peers"] else path or [""]
        if rest and owner not in ("core", "self") and rest[0] in Peer.__slots__:
            yield rest[0]


def _writers(written_by):
    writers = defaultdict(set)
    for path, tree in modules("shardkv/cluster"):
        for node in ast.walk(tree):
            if isinstance(node, ast.FunctionDef) and node.name != "__init__":
                for name in written_by(node, path.name == "core.py"):
                    writers[name].add((path, node.name) if name == "view" else path)
    return writers


def test_each_record_has_one_module_that_writes_it():
    writers = _writers(written_records)
    assert {"election", "as_primary.leases", "health"} <= writers.keys()
    assert {record: paths for record, paths in writers.items() if len(paths) > 1 and record not in SHARED} == {}
    assert [function for _, function in writers["view"]] == ["set_view"]


def test_only_the_core_replaces_a_group_of_records():
    writers = _writers(written_records)
    assert {path.name for group in GROUPS for path in writers[group]} == {"core.py"}


def test_each_part_of_a_peer_has_one_module_that_writes_it():
    writers = _writers(written_peer_parts)
    assert writers.keys() == set(Peer.__slots__) - {"born"}
    assert {part: paths for part, paths in writers.items() if len(paths) > 1} == {}


def test_a_write_through_a_local_name_is_seen():
    source = "def f(core):\n  lead, now = core.as_primary.leadership, 1\n  lead.acks[1] = now\n  core.doubts.a.clear()"
    assert set(written_records(ast.parse(source))) == {"as_primary.leadership", "doubts"}
