"""The output of ``shardkv-node --help`` and ``--version``."""

import platform
from textwrap import wrap
from typing import Any, Final

from shardkv.config import Config, Option
from shardkv.config.reference import groups
from shardkv.engine.modules.tables import load_config
from shardkv.state.versions import REDIS_VERSION, SHARDKV_VERSION

_USAGE: Final = """\
Usage: shardkv-node [FILE] [-] [--OPTION VALUE ...] ...
       shardkv-node launch [FILE] [--nodes N] [--dir DIR] [--OPTION VALUE ...]
       shardkv-node -v | --version
       shardkv-node -h | --help [all | WORD]

Starts one node, or with launch several supervised ones. FILE has the syntax of
redis.conf; - reads more of it from standard input; options override both.

Examples: shardkv-node --port 7000 --cluster-enabled yes
          shardkv-node /etc/shardkv.conf --loglevel debug --save ""
          echo 'maxclients 100' | shardkv-node -
          shardkv-node launch /etc/shardkv/node.conf --nodes 3 --dir data
"""
_MAIN_OPTIONS: Final = """
The options that matter most:
  --port PORT                   The port for clients; 6379 by default.
  --bind ADDRESS ...            The addresses to listen on.
  --requirepass PASSWORD        Without one, only this host is served.
  --tls-port PORT               A port with TLS; see --help tls.
  --dir FOLDER                  Where the node keeps its files.
  --appendfsync everysec        Faster, but a power cut can lose writes.
  --save ""                     Keep nothing on disk, as a cache.
  --maxmemory BYTES             The limit for the data, such as 4gb.
  --maxmemory-policy POLICY     What to evict at the limit; nothing by default.
  --logfile FILE                The log; standard output by default.
  --cluster-enabled yes         Run as a node of a cluster.
  --endpoint-port PORT          A port on which a cluster is one server.

shardkv-node --help WORD explains the options whose names contain WORD, and
--help all explains every option. The launcher has its own launch --help.
"""
_INDENT: Final = "      "


def help_text(width: int = 100, topic: str = "") -> str:
    """The usage with the main options. With a ``topic``, the options whose names contain it, or all of them, with
    explanations that are at most ``width`` columns wide."""
    if not topic:
        return _USAGE + _MAIN_OPTIONS
    config, parts = load_config(), []
    word = "" if topic == "all" else topic.lower().lstrip("-")
    for title, options in groups(config):
        if found := [o for o in options if not o.hidden and any(word in name for name in (o.name, *o.aliases))]:
            parts += [f"\n{title[0].upper()}{title[1:]}\n", *(_entry(option, config, width) for option in found)]
    return "".join(parts) or f"No option has {topic!r} in its name. shardkv-node --help all lists them.\n"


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
