"""Which Redis this is compatible with, and which shardkv it is.

Clients switch features on by the server's name and version (redis-py's client-side cache wants 7.4.0), so both stand
for Redis; our own version has a field beside them in INFO.
"""

from __future__ import annotations

from typing import Final

from .. import __version__

REDIS_VERSION: Final = "8.10.0"
SHARDKV_VERSION: Final = __version__


def script_versions() -> dict[bytes, bytes | int]:
    """What scripts see of this node's version."""
    major, minor, patch = (int(part) for part in REDIS_VERSION.split("."))
    return {
        b"REDIS_VERSION": REDIS_VERSION.encode(),
        b"REDIS_VERSION_NUM": major << 16 | minor << 8 | patch,
    }
