"""The output of ``shardkv-node --help`` and ``--version``."""

from __future__ import annotations

import platform
from textwrap import wrap
from typing import Any, Final

from shardkv.config import Config, Option
from shardkv.config.reference import groups
from shardkv.engine.modules.tables import load_config
from shardkv.state.versions import REDIS_VERSION, SHARDKV_VERSION

_USAGE: Final = """\
Usage: shardkv-node [FILE] [-] [--OPTION VALUE ...] ...
       shardkv-node launch [--nodes N] [--port P] [--dir DIR] [--detach] [--OPTION VALUE ...]
       shardkv-node -v | --version
       shardkv-node -h | --help

Starts one node, or with launch several supervised ones. FILE has the syntax of
redis.conf; - reads more of it from standard input; options override both.

Examples: shardkv-node --port 7000 --cluster-enabled yes
          shardkv-node /etc/shardkv.conf --loglevel debug --save ""
          echo 'maxclients 100' | shardkv-node -
"""
_INDENT: Final = "      "


def help_text(width: int = 100) -> str:
    """The usage and every option with its explanation, by group; explanations are at most ``width`` columns wide."""
    config = load_config()
    parts = [_USAGE]
    for title, options in groups(config):
        parts.append(f"\n{title[0].upper()}{title[1:]}\n")
        parts += [_entry(option, config, width) for option in options if not option.hidden]
    return "".join(parts)


def version_line() -> str:
    """The one line of ``--version``."""
    # Tools take the first number for the version of Redis, and refuse an old one.
    return f"shardkv-node v={REDIS_VERSION} bits=64 shardkv={SHARDKV_VERSION} python={platform.python_version()}"


def _entry(option: Option[Any], config: Config, width: int) -> str:
    default = config.shown(option)
    takes = option.kind.label.replace("\\|", "|")
    head = f"  --{option.name} ({takes})" + (f" [{default}]" if default else "")
    if option.file_only:
        head = f"  {option.name} ({takes})"
    sentences = [option.doc]
    if option.aliases:
        sentences.append(f"Also: {', '.join(option.aliases)}.")
    if option.effect:
        sentences.append(f"({option.effect[0].upper()}{option.effect[1:]}.)")
    body = wrap(" ".join(sentences), max(width, 40), initial_indent=_INDENT, subsequent_indent=_INDENT)
    return "\n".join([head, *body]) + "\n"
