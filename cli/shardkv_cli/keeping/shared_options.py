"""Makes the options of ``up`` that should be equal on all nodes the cluster's, so that other hosts take them over."""

import socket
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from shardkv_node.disk.shared_config_file import NEXT_NODE, SharedConfigFault, read_shared, shared_path, write_shared

from shardkv.cluster.shared.shared_config import Kind, Name, SharedConfig
from shardkv.config import Config, ConfigFault, cmdline

from ..exits import Failure
from ..launcher.node_files import NODES_CONF
from ..survey.configuration import EQUAL_OPTIONS
from ..survey.intentions import WANTED_REPLICAS

_REPLICAS: Final[Name] = (Kind.OPTION, WANTED_REPLICAS)


def share(
    folder: Path, homes: Sequence[Path], options: Sequence[str], earlier: Sequence[str], replicas: int | None = None
) -> None:
    """Record them in the files of the stopped nodes. An option that is the same as in the ``earlier`` run does not
    override what the cluster was given since; one that is gone is given back to the nodes' files. The number of
    ``replicas`` stays until another is given. Raises Failure."""
    author, paths = f"{socket.gethostname()}:{folder}", [shared_path(home / NODES_CONF) for home in homes]
    wanted, before, config = _values(options), _values(earlier), SharedConfig()
    try:
        for home in homes:
            config.merge(read_shared(home / NODES_CONF))
        known = config.entries
        names = [name for name in wanted if name not in known or wanted[name] != before.get(name)]
        names += [name for name, entry in known.items() if entry.author == author and name != _REPLICAS]
        if replicas is not None and (replicas or _REPLICAS in known):
            wanted.setdefault(_REPLICAS, str(replicas))
            names.append(_REPLICAS)
        changes = {
            name: wanted.get(name) for name in names if name not in known or known[name].value != wanted.get(name)
        }
        if changes:
            config.change(changes, author, int(time.time() * 1000))
            for path in paths:
                write_shared(path, config.entries, NEXT_NODE)
    except SharedConfigFault as fault:
        raise Failure(str(fault)) from None
    except OSError as error:
        raise Failure(f"{error.filename or folder}: {error.strerror}") from None


def _values(options: Sequence[str]) -> dict[Name, str]:
    config, values = Config(), {}
    with suppress(ConfigFault):  # a node reports it
        for line in cmdline.parse(options).lines:
            if (name := line.words[0].lower()) in EQUAL_OPTIONS:
                config.load([line])
                values[Kind.OPTION, name] = config.shown(Config.options[name])
    return values
