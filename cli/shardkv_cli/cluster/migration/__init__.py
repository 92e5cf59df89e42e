"""Slot migration: ``mover`` moves slots with ``atomic`` or ``by_key``."""

from shardkv.moved import keep_old_path

# This module had another path before 0.12.0.
keep_old_path(f"{__name__}.plan", "shardkv_cli.planning.slot_moves")
