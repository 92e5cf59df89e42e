"""The built-in modules. Each is a folder here that is written against ``shardkv.module``, and one line below."""

from typing import Final

BUILT_IN: Final[tuple[str, ...]] = (
    "vectors",  # V*
    "bloom",  # BF.*, CF.*, CMS.*, TOPK.*, TDIGEST.*
    "json",  # JSON.*
    "timeseries",  # TS.*
    "search",  # FT.*
)
