"""What the error about a configuration line shows: the line without its secrets, and a hint about its mistake."""

import re
from collections.abc import Collection, Sequence
from difflib import get_close_matches
from typing import Final

#: Looks like a space but is not a separator.
NO_BREAK: Final = "\u00a0"
_ASSIGNMENT: Final = re.compile(r"([A-Za-z][\w-]*)([=:])(.*)", re.DOTALL)
#: Minimum similarity of a suggested name, from 0 to 1.
_MIN_SIMILARITY: Final = 0.7
#: What follows the name of an option with a secret, which may be misspelt, the first password of a user, the
#: new name of a command, or a URL with a login.
_SECRET: Final = re.compile(
    r"^(\W*[\w-]*?(?:requirepa\w*|pass(?:word)?|auth|secret(?:-accepted)?)(?![\w-])|\W*user\s.*?[\s\"'(][<>#!]"
    r"|\W*rename-command\s+\S+(?=\s+[^\s\"']|\s+[\"'][^\"'])|.*?://(?=.*@)).+",
    re.DOTALL | re.IGNORECASE,
)


def without_secrets(line: str) -> str:
    """An invalid line cannot be cut into words, so all of its rest is left out."""
    return _SECRET.sub(r"\1 (redacted)", line)


def hint(words: Sequence[str], names: Collection[str]) -> str:
    """A hint to append to the error for a line, or an empty string. ``names`` are the valid option names."""
    name, *values = words
    if NO_BREAK in name:
        return "a no-break space (often copied from web pages) does not separate arguments"
    if name.startswith((";", "//")):
        return "a comment begins with #"
    assignment = _ASSIGNMENT.fullmatch(name)
    if assignment is not None and assignment[1].lower() in names:
        return f"remove the {assignment[2]} between the option and its value"
    if values and values[0] in ("=", ":") and name.lower() in names:
        return f"remove the {values[0]} between the option and its value"
    if any(value.startswith("#") for value in values):
        return "a comment needs its own line; after an option it is part of the value"
    if name.lower() in names:
        return ""
    spelt = name.lower().lstrip("-").replace("_", "-")
    alike = [spelt] if spelt in names else get_close_matches(spelt, names, 1, _MIN_SIMILARITY)
    return f"did you mean {alike[0]}?" if alike else ""
