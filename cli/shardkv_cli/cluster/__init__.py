"""The shardkv-admin commands that inspect or change a running cluster."""

from shardkv.moved import keep_old_paths

# These modules had other paths before 0.8.0.
keep_old_paths(__name__, "migration", {"moves": "plan", "atomic_moves": "atomic"})
