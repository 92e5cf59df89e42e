"""The files that hold secrets: ``cluster-auth-secret-file``, and the permissions of those that a node reads."""

import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from shardkv.config import Config, Line
from shardkv.config.texts import read_text
from shardkv.utf8 import to_bytes

from .durable_files import write_atomically

#: The mode of every file with a secret, a password or its hash that shardkv writes.
PRIVATE: Final = 0o600
#: The options whose values are the lines of the file.
SECRETS: Final = (Config.cluster_auth_secret, Config.cluster_auth_secret_accepted)
#: What the manual and the examples of any release have had in place of a password or a secret.
_PLACEHOLDERS: Final = (b"change-me", b"change-me-too", b"change me")
IS_PLACEHOLDER: Final = "this is the manual's public placeholder: use a long random value"

Secrets = tuple[bytes, bytes]


def parse_secrets(data: bytes) -> Secrets:
    """The secret, and the second one that is accepted while it changes, or nothing. Raises ValueError."""
    lines = [line.split() for line in to_bytes(read_text(data)).splitlines() if line.strip()]
    match lines:
        case [[secret]]:
            return secret, b""
        case [[secret], [accepted]]:
            return secret, accepted
    raise ValueError("it does not hold a cluster secret (one word; while that changes, a second line with another)")


def take_secrets(config: Config, log: Callable[[str, str], None]) -> None:
    """Read the file, if the node has one. Raises OSError and ValueError."""
    if not config.cluster_auth_secret_file:
        return
    path = Path(config.cluster_auth_secret_file).absolute()
    config.assign(Config.cluster_auth_secret_file, str(path))
    for option, secret in zip(SECRETS, parse_secrets(path.read_bytes()), strict=True):
        own = getattr(config, option.attribute)
        if secret and own not in (b"", secret):
            log("warning", f"This node's {option.name} is not in force: {path} overrides it")
        config.assign(option, secret or own)


def option_with_placeholder(config: Config) -> str | None:
    """The name of an option that should keep strangers out, but whose value anyone can read in the manual."""
    options = (Config.requirepass, *SECRETS)
    return next((option.name for option in options if getattr(config, option.attribute) in _PLACEHOLDERS), None)


def keep_secrets(path: Path, secrets: Secrets) -> None:
    """Make the file hold these, unless it does. Raises OSError and ValueError."""
    data = b"".join(secret + b"\n" for secret in secrets if secret)
    if parse_secrets(data) != secrets:
        raise ValueError("it needs a secret, which is one word")
    with suppress(OSError, ValueError):
        if parse_secrets(path.read_bytes()) == secrets:
            return
    write_atomically(path, data, PRIVATE)


def warn_of_readable_secrets(config: Config, lines: Sequence[Line], log: Callable[[str, str], None]) -> None:
    """Name each of the node's files that has a secret, and that every user of the host can read."""
    options = ((line.source, config.names.get(line.words[0].lower())) for line in lines if any(line.words[1:]))
    files = [source for source, option in options if option and option.sensitive and option is not Config.masteruser]
    for file in dict.fromkeys([*files, config.aclfile, config.cluster_auth_secret_file]):
        with suppress(OSError):
            if os.stat(file).st_mode & 0o004:
                log("warning", f"Every user of this host can read the secrets in {file}; run chmod 600 on it")
