"""Where launched nodes take their options from.

| file | holds |
|---|---|
| the operator's ``FILE`` | any options. launch.conf begins by including it, and nothing writes it |
| ``DIR/launch.conf`` | all that the launch gives to its nodes; only their ports and folders are on the command line |
| ``DIR/cluster-secret`` | the secret, unless one is configured. The nodes write it when it is changed |
| ``DIR/PORT/node.conf`` | a few defaults, and what CONFIG REWRITE saves. launch.conf overrides it |
"""

import glob
import shlex
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final

from shardkv_node.disk.durable_files import write_atomically
from shardkv_node.disk.secret_file import PRIVATE

from shardkv.config import Line, cmdline
from shardkv.config.rewrite import SIGNATURE
from shardkv.config.texts import read_text
from shardkv.utf8 import to_bytes

from ..survey.view import NodeLine, parse_node
from . import launch_conf

NODE_CONF: Final = "node.conf"
NODES_CONF: Final = "nodes.conf"
LAUNCH_CONF: Final = "launch.conf"
#: Where versions before 0.5.0 (9e05262b) kept the options of ``up``, as a command line. They also had a launch.conf
#: for each node.
_OPTIONS_FILE: Final = "node-options"
_HEAD: Final = "# This node's own options. Those of launch.conf and of the command line override them.\n"
_DEFAULT: Final = "shutdown-on-sigterm failover\n"
#: For nodes that only this host reaches. No network delays them, and a primary rarely has a second replica to wait for.
#: Other nodes keep the defaults, because all hosts of a cluster need the same timeout.
_LOCAL_DEFAULTS: Final = ("cluster-node-timeout 2000\n", "repl-diskless-sync-delay 0\n")
#: Saved lines that have to go, since a directive does not override them by coming later, or they copy a secret.
_IN_THE_WAY: Final = {
    "loadmodule": ("loadmodule ",),
    "user": ("user ",),
    "aclfile": ("user ",),
    "requirepass": ("user default ", "requirepass "),
    "masterauth": ("masterauth ",),
    "cluster-auth-secret": ("cluster-auth-secret",),
    "cluster-auth-secret-file": ("cluster-auth-secret",),
}


def write_launch_conf(
    folder: Path, file: Path | None, port: int | None, lines: str, options: Sequence[str]
) -> list[str]:
    """See ``launch_conf.render``. Returns the names of the last launch's own lines that are dropped or changed, because
    somebody may have added or edited them. Raises OSError, ValueError and ConfigFault."""
    before = _kept(folder).own_lines
    write_atomically(folder / LAUNCH_CONF, to_bytes(launch_conf.render(file, port, lines, options)), PRIVATE)
    (folder / _OPTIONS_FILE).unlink(missing_ok=True)
    after = _kept(folder)
    remaining = [line.words for line in (*after.own_lines, *after.options)]
    # A line that has only grown, as the seeds do with more nodes, has lost nothing.
    return [old.words[0] for old in before if not any(new[: len(old.words)] == old.words for new in remaining)]


def write_node_confs(homes: Sequence[Path], lines: str, given: Collection[str], *, local: bool) -> None:
    """Give each node its defaults, and drop the saved lines that would get in the way of the launcher's ``lines`` or of
    the options that are named in ``given``. Raises OSError."""
    dropped = tuple(start for name in _directives(lines).union(given) for start in _IN_THE_WAY.get(name, ()))
    for home in homes:
        text = _text(home / NODE_CONF)
        if text.startswith("cluster-auth-secret "):  # the first releases wrote their launch.conf here
            text = ""
        unsaved = (_HEAD,) if SIGNATURE in text else (_HEAD, _DEFAULT, *_LOCAL_DEFAULTS)
        text = "".join(line for line in text.splitlines(True) if line not in unsaved and not line.startswith(dropped))
        defaults = (line for line in (_DEFAULT, *_LOCAL_DEFAULTS * local) if not _directives(line) & _directives(text))
        if (new := _HEAD + "".join(defaults) + text) != _text(home / NODE_CONF):
            write_atomically(home / NODE_CONF, to_bytes(new), PRIVATE)
        (home / LAUNCH_CONF).unlink(missing_ok=True)


def last_options(folder: Path) -> list[Line]:
    """The options that the last launch in a folder was given. Raises OSError, ValueError and ConfigFault."""
    if earlier := _text(folder / _OPTIONS_FILE):
        return list(cmdline.parse(shlex.split(earlier, comments=True)).lines)
    return _kept(folder).options


def last_file_and_port(folder: Path) -> tuple[Path | None, int | None]:
    """The configuration file and the --port of the last launch. Raises OSError, ValueError and ConfigFault."""
    kept = _kept(folder)
    return kept.file, kept.port


def _kept(folder: Path) -> launch_conf.Kept:
    return launch_conf.parse(_text(folder / LAUNCH_CONF), str(folder / LAUNCH_CONF))


def ports_in(folder: Path) -> list[int]:
    """The ports of the nodes that have run in a folder."""
    names = (Path(path).parent.name for path in glob.glob(f"*/{NODES_CONF}", root_dir=folder))
    return sorted(int(name) for name in names if name.isdecimal())


def stored_nodes(home: Path) -> list[NodeLine]:
    """The nodes in a node's nodes.conf. There are none if it cannot be read."""
    try:
        return [parse_node(line) for line in _text(home / NODES_CONF).splitlines() if not line.startswith("vars ")]
    except OSError, ValueError:
        return []


def may_hand_over(home: Path) -> bool:
    """Whether a node's nodes.conf says that it is a primary with a replica on another host."""
    lines = stored_nodes(home)
    return any(line.primary == own.id and line.host != own.host for own in lines if own.myself for line in lines)


def had_password(folder: Path) -> bool:
    """Whether the last launch gave its nodes one. Raises OSError."""
    launched = [*folder.glob(LAUNCH_CONF), *folder.glob(f"*/{LAUNCH_CONF}")] or folder.glob(f"*/{NODE_CONF}")
    return any("requirepass" in _directives(_text(path)) for path in launched)


def _text(path: Path) -> str:
    return read_text(path.read_bytes()) if path.exists() else ""


def _directives(text: str) -> set[str]:
    return {word for line in text.lower().splitlines() for word in line.split()[:1]}
