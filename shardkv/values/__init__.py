"""The data types, independent of keys, clients and the protocol.

Their commands are in ``commands``, their fast paths in ``engine.fast_path``, their snapshot formats in ``persist.rdb``.
"""

from ..moved import keep_old_paths

# These modules had other paths before 0.8.0.
keep_old_paths(
    __name__,
    "streams",
    {f"stream_{name}": name for name in ("groups", "ids", "listpacks", "nodes", "producers", "progress", "references")},
)
