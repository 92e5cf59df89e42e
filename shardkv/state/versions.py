"""The compatible Redis version, and shardkv's own.

Clients enable features by the server's name and version, so both report Redis. INFO has a separate field for shardkv.
"""

from typing import Final

from .. import __version__

REDIS_VERSION: Final = "8.12.0"
SHARDKV_VERSION: Final = __version__


def script_versions() -> dict[bytes, bytes | int]:
    """What scripts see of this node's version."""
    major, minor, patch = (int(part) for part in REDIS_VERSION.split("."))
    return {
        b"REDIS_VERSION": REDIS_VERSION.encode(),
        b"REDIS_VERSION_NUM": major << 16 | minor << 8 | patch,
    }
