"""Judges a write that has succeeded on another server, and fails when this node takes it from an AOF or a primary.

If the write conflicts with the data that it finds, it is skipped. Redis does the same, and sound files have such
writes, for example after a script has used ``redis.set_repl``. Any other error means that this node cannot store the
value. The load or the link must then stop, or the node would serve a part of the data as if it were all.
"""

import re
from typing import TYPE_CHECKING, Final

from ...config.redaction import redact
from ...errors import ReplyError

if TYPE_CHECKING:
    from ...config import Config
    from ...declaration.spec import Command

#: Patterns of the errors that depend on what a key holds.
_CONFLICTS: Final = (
    # The value has another type or form.
    "WRONGTYPE|^INVALIDOBJ|wrong Redis type|not a TSDB key|can't be converted",
    "mismatch|is not equal|existing set|should be of string type|not sparse",
    # Something exists already, or is missing.
    "^BUSY|^NOGROUP|already|item exists|n[o']t exist|key to exist|no such|not found|created at the root|static path",
    "could not decode requested zset member|Unknown index",
    # The value has no room for the change.
    r"index out of|overflow|underflow|\bNaN\b|Infinity|not a number|is full|Maximum expansions",
    # A stream or a time series is further on.
    "specified in X|last possible ID|older than retention|existing timestamp|at upsert",
)
#: Counters and modules say this about a stored value. Other commands say it about an argument that they cannot read.
_NOT_A_NUMBER: Final = "not an integer|not a (valid )?float"
#: What an error quotes. A key, a path or a name may contain any of the words above.
_QUOTED: Final = r"""(?s)(?<!\w)(['"]).*\1(?!\w)"""
_STORE_LIBRARIES: Final = ("function|load", "function|restore")


def _is_conflict(command: Command, text: str) -> bool:
    """Whether this error of a command depends on the data that it has found."""
    if command.name in _STORE_LIBRARIES:  # Their other errors may have any text from Lua.
        return re.fullmatch(r"ERR (Library|Function) \S+ already exists", text) is not None
    if text.startswith(f"ERR '{command.name}' failed with "):  # A module has raised an exception.
        return False
    text = re.sub(_QUOTED, "", text)
    if re.search(_NOT_A_NUMBER, text, re.IGNORECASE):
        return bool(command.module) or "incr" in command.name or "decr" in command.name
    return any(re.search(pattern, text, re.IGNORECASE) for pattern in _CONFLICTS)


def describe_loss(config: Config, command: Command, words: list[bytes], error: ReplyError) -> str | None:
    """A sentence that names what the node cannot store; None if the failed command may be skipped."""
    if not command.is_write or _is_conflict(command, error.text):
        return None
    if command.name in _STORE_LIBRARIES:
        subject = "a function library"
    elif keys := [words[at] for at in command.key_positions(words) if at < len(words)]:
        subject = f"the key {redact(config, repr(keys[0][:64]))}"
    else:
        return None
    return f"'{command.word.upper()}' cannot store {subject} ({redact(config, error.text[:200])})"
