"""Keeps the other users of the host from a program's files, and from the secrets on its command line."""

import os
import re
import sys
from typing import Final

#: The name or letter of an option whose value is a secret, an ACL rule with a password, or a URL with one.
_TELLS_A_SECRET: Final = re.compile(
    r"^[\w-]*(pass|password|auth|secret|secret-accepted)($|[= ])|^-a|(^| )[<>]|://.*@", re.I
)


def keep_private(program: str) -> None:
    """Call this first. The group keeps what the umask gives it, since a backup agent may need that."""
    os.umask(os.umask(0o077) | 0o007)
    if any(map(_TELLS_A_SECRET.search, sys.argv[1:])):
        from shardkv_node.platforms import set_title

        set_title(f"{program} {sys.argv[1]}" if sys.argv[1].isalpha() else program)
