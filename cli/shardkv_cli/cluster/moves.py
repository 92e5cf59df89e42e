"""The import path that these names had before 0.8.0."""

from .migration.plan import Move, MoveError, drain, rebalance, reshard, shares_of, slots_of, summary

__all__ = ["Move", "MoveError", "drain", "rebalance", "reshard", "shares_of", "slots_of", "summary"]
