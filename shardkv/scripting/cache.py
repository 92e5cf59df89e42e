"""The script cache, keyed by SHA-1.

Only the latest ``EVALUATED_MAX`` scripts from EVAL are kept. Scripts from SCRIPT LOAD stay until SCRIPT FLUSH.
"""

from collections import OrderedDict
from dataclasses import dataclass, field
from hashlib import sha1
from typing import Any, Final

from ..extensions import SharedField
from .shebang import ScriptFlags

#: Maximum number of cached EVAL scripts, as in Redis 7.4.
EVALUATED_MAX: Final = 500
#: Bytes per script in addition to its text: the Lua function and the cache entries.
_OVERHEAD: Final = 400


@dataclass(slots=True, eq=False)
class Script:
    """One script. ``function`` is what Lua has compiled."""

    sha: bytes  #: 40 hexadecimal digits in lower case
    body: bytes
    flags: SharedField[ScriptFlags]
    function: Any
    kept: SharedField[bool]  #: loaded with SCRIPT LOAD
    handle: SharedField[int] = 0  #: see ``Sandbox.give_handle``
    #: Whether the script is expected to keep to the slot of its keys, and so begins without a transaction across
    #: shards. None until it has run often enough.
    keeps_to_slot: SharedField[bool | None] = None

    name: SharedField[str] = field(init=False)  #: used in errors and the log
    compatible: bool = field(init=False)  #: has no shebang

    def __post_init__(self) -> None:
        self.name = self.sha.decode()
        self.compatible = bool(self.flags & ScriptFlags.COMPATIBLE)


def sha_of(body: bytes) -> bytes:
    """The SHA-1 of a script's text."""
    return sha1(body).hexdigest().encode()


class ScriptCache:
    """All known scripts."""

    def __init__(self) -> None:
        self._by_sha: dict[bytes, Script] = {}
        self._by_body: dict[bytes, Script] = {}
        self._evaluated: OrderedDict[Script, None] = OrderedDict()
        self.bytes = 0  #: about how much memory the texts take
        self.evicted = 0  #: number of evicted scripts

    def __len__(self) -> int:
        return len(self._by_sha)

    def by_sha(self, sha: bytes) -> Script | None:
        """The script with this SHA-1, ignoring case."""
        script = self._by_sha.get(sha)
        if script is None:
            script = self._by_sha.get(sha.lower())
        if script is not None and not script.kept:
            self._evaluated.move_to_end(script)
        return script

    def by_body(self, body: bytes) -> Script | None:
        """The script with this text."""
        script = self._by_body.get(body)
        if script is not None and not script.kept:
            self._evaluated.move_to_end(script)
        return script

    def add(self, script: Script) -> None:
        """Add a script. An EVAL script may evict the oldest other EVAL script."""
        self._by_sha[script.sha] = script
        self._by_body[script.body] = script
        self.bytes += len(script.body) + _OVERHEAD
        if not script.kept:
            if len(self._evaluated) >= EVALUATED_MAX:
                oldest, _ = self._evaluated.popitem(last=False)
                self._forget(oldest)
                self.evicted += 1
            self._evaluated[script] = None

    def keep(self, script: Script) -> None:
        """Exempt an EVAL script from eviction, after a SCRIPT LOAD of it."""
        if not script.kept:
            script.kept = True
            del self._evaluated[script]

    def _forget(self, script: Script) -> None:
        del self._by_sha[script.sha]
        del self._by_body[script.body]
        self.bytes -= len(script.body) + _OVERHEAD

    def clear(self) -> None:
        """Remove all entries."""
        self._by_sha.clear()
        self._by_body.clear()
        self._evaluated.clear()
        self.bytes = 0
