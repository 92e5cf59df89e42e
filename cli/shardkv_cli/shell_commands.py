"""Writes the commands that the tools recommend, so that an operator can paste them into a shell.

A command is one line, and has the connection options of the running tool. It never has the password.
"""

import os
import shlex
from collections.abc import Sequence
from typing import Final

import click

from .address import Address

_OPTIONS: Final = "shardkv.connection-options"
#: These subcommands pass all words after HOST:PORT to the nodes.
_OPTIONS_FIRST: Final = ("config", "call")


def remember_options(common: Sequence[str], only_admin: Sequence[str]) -> None:
    """Record the connection options of this call. redis-cli understands the ``common`` ones too."""
    click.get_current_context().meta[_OPTIONS] = {"redis-cli": common, "shardkv-admin": [*common, *only_admin]}


def admin_command(verb: str, *words: object) -> str:
    """A call of ``shardkv-admin``."""
    options = _options_of("shardkv-admin")
    return _line("shardkv-admin", verb, *((*options, *words) if verb in _OPTIONS_FIRST else (*words, *options)))


def redis_cli_options(
    user: str | None, cacert: str | None, cert: str | None, key: str | None, *, tls: bool
) -> list[str]:
    """The connection options of ``redis-cli``, which the tool has too."""
    values = ({"--cacert": cacert, "--cert": cert, "--key": key} if tls else {}) | {"--user": user}
    return [*["--tls"] * tls, *(word for name, value in values.items() if value for word in (name, value))]


def redis_cli_command(address: Address, *words: object, options: Sequence[str] | None = None) -> str:
    """A call of ``redis-cli``. ``options`` are for a server that the running tool reaches with other ones."""
    options = _options_of("redis-cli") if options is None else options
    return _line("redis-cli", *options, "-h", address.host, "-p", address.port, *words)


def takeover_command(replica: Address) -> str:
    """Promotes a replica, and does nothing if it is pasted again. ``failover --takeover`` would then replace it."""
    return redis_cli_command(replica, "CLUSTER", "FAILOVER", "TAKEOVER")


def waiting_command(address: Address) -> str:
    """A loop that ends when the cluster is healthy."""
    return f"until {admin_command('check', address)}; do sleep 1; done"


def stopping_command(folder: os.PathLike[str]) -> str:
    """The command that stops the nodes in a folder. It takes no connection options."""
    return _line("shardkv-admin", "down", "--dir", folder)


def quote(word: str) -> str:
    """Quote a word for a shell. Control characters are written as the escapes of bash and zsh."""
    if word.isprintable():
        return shlex.quote(word)
    escaped = (chr(byte) if bytes([byte]).isalnum() else f"\\x{byte:02x}" for byte in os.fsencode(word))
    return f"$'{''.join(escaped)}'"


def printable(text: str, keep: str = "") -> str:
    """Replace the control characters of a text by escapes, except for those to ``keep``."""
    return "".join(each if each.isprintable() or each in keep else repr(each)[1:-1] for each in text)


def _options_of(program: str) -> Sequence[str]:
    context = click.get_current_context(silent=True)
    return () if context is None else tuple(context.meta.get(_OPTIONS, {}).get(program, ()))


def _line(*words: object) -> str:
    return " ".join(quote(str(word)) for word in words)
