"""Plans the processes of one host from a configuration file and options: their ports, folders and command lines."""

import glob
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from shardkv.config import Config, ConfigFault, Line, cmdline, conffile, fault_line

from ..address import HIGHEST_PORT, Address
from ..config_files import SECRET_FILE, read_files
from ..survey.view import BUS_OFFSET
from .node_files import LAUNCH_CONF, NODE_CONF

DEFAULT_PORT: Final = 7000
#: With -P, modules are not looked up in the current folder.
NODE_COMMAND: Final = (sys.executable, "-P", "-m", "shardkv_cli.node")
#: The options that the launcher's command line must not have, with the reason.
_RESERVED: Final = {
    "--cluster-auth-secret": "it would be visible in the process list; write it to the configuration file, or to "
    f"DIR/{SECRET_FILE} (mode 0600)",
    "--unixsocket": "all nodes of a host would share it",
    "--pidfile": "all nodes of a host would share it",
}
#: These options give the ports of the first node. Each further node gets the next numbers.
_PORTS: Final = tuple(name for name in Config.options if name.endswith("-port"))
#: Options that can open a node to other hosts, as can ``bind``.
_OPENING: Final = {"requirepass", "user", "aclfile", "protected-mode", "include", "cluster-announce-ip"}


@dataclass(frozen=True, slots=True)
class NodeSpec:
    """How to start one node."""

    probe: Address  #: where the node must answer: on its plain port, or without one, on its TLS port
    home: Path
    words: tuple[str, ...]  #: the command line
    ports: Mapping[str, int]  #: the ports on which it listens, by the name of their option

    @property
    def tls_port(self) -> int:
        """The node's TLS port, or 0 if it has none."""
        return self.ports.get("tls-port", 0)

    @property
    def bus_port(self) -> int:
        return self.ports["cluster-port"]

    @property
    def seed(self) -> str:
        """How ``cluster-seeds`` names the node."""
        return str(self.probe) if self.bus_port == self.probe.port + BUS_OFFSET else f"{self.probe}@{self.bus_port}"


@dataclass(frozen=True, slots=True)
class LaunchPlan:
    """The processes of one host. ``folder`` is absolute; below it each node has a folder named by its port."""

    folder: Path
    nodes: tuple[NodeSpec, ...]
    local: bool  #: no other host can reach the nodes
    options: tuple[str, ...]  #: the options of the command line, which override ``file``
    file: Path | None
    port: int | None  #: the value of --port
    config: Config  #: the values that the file and the options give
    given: frozenset[str]  #: the names of the options that the file and the options set


def read_options(file: Path | None, options: Sequence[str] = ()) -> tuple[Config, frozenset[str]]:
    """Return the values of a file and a command line, and the names of the options that they set. Raises ValueError.

    An invalid line that is not about a port is left for the nodes to report, since only they know their modules.
    """
    lines: list[Line] = []
    try:
        if file is not None:
            file.stat()  # a pattern that matches nothing would be no error
            lines += conffile.read(read_files(glob.escape(str(file)))[0][1], str(file), read_files)
        direct = cmdline.parse(options).lines
        lines += conffile.with_includes(direct, read_files)
    except OSError as error:
        raise ValueError(f"the configuration file {file} cannot be read: {error.strerror}") from None
    except ConfigFault as fault:
        raise ValueError(fault_line(fault)) from None
    config = Config()
    for line in lines:
        try:
            config.load([line])
        except ConfigFault as fault:
            if line.words[0].lower() in ("port", *_PORTS):
                raise ValueError(fault_line(fault)) from None
    return config, frozenset(line.words[0].lower() for line in (*lines, *direct))


def plan_launch(
    nodes: int,
    port: int | None,
    folder: Path,
    options: Sequence[str],
    command: Sequence[str] = NODE_COMMAND,
    file: Path | None = None,
) -> LaunchPlan:
    """Plan ``nodes`` processes on consecutive ports. Without ``port``, the file's applies. Raises ValueError."""
    if options and not options[0].startswith("--"):
        raise ValueError(f"{options[0]!r} is neither an option of launch nor of a node")
    for word in options:
        if (name := word.partition("=")[0].lower()) in _RESERVED:
            raise ValueError(f"{name} cannot be given to all nodes: {_RESERVED[name]}")
    config, given = read_options(file, options)
    if nodes > 1 and Path(config.unixsocket).is_absolute():
        raise ValueError(
            f"all nodes would share the unixsocket {config.unixsocket}: give a relative path, which is in each "
            "node's own folder"
        )
    first = {name: getattr(config, Config.options[name].attribute) for name in _PORTS}
    first["port"] = _port_of(file) if port is None else port
    if not first["port"] and not (config.tls_port and config.tls_cluster):
        raise ValueError("with port 0, the nodes need a tls-port and tls-cluster yes")
    specs = tuple(
        _plan_node({name: value + number for name, value in first.items() if value}, config, folder, command)
        for number in range(nodes)
    )
    _check_ports(specs)
    return LaunchPlan(folder, specs, _is_local(config, given), tuple(options), file, port, config, given)


def _port_of(file: Path | None) -> int:
    config, given = read_options(file)
    return config.port if "port" in given else DEFAULT_PORT


def _plan_node(ports: dict[str, int], config: Config, folder: Path, command: Sequence[str]) -> NodeSpec:
    """A node reads its own file first, then launch.conf, and last its ports and its folder from its command line."""
    probe = Address(probe_host(config), ports.get("port") or ports["tls-port"])
    home = folder / str(probe.port)
    own = {"include": glob.escape(str(folder / LAUNCH_CONF)), "port": 0, "dir": home, **ports}
    words = [word for name, value in own.items() for word in (f"--{name}", str(value))]
    listening = {name: port for name, port in ports.items() if "announce" not in name}
    listening.setdefault("cluster-port", ((config.tls_cluster and ports.get("tls-port")) or probe.port) + BUS_OFFSET)
    return NodeSpec(probe, home, (*command, str(home / NODE_CONF), *words), listening)


def _check_ports(nodes: Sequence[NodeSpec]) -> None:
    """Raise ValueError if a port is too high, or is needed twice."""
    taken: dict[int, str] = {}
    for node in nodes:
        for name, port in node.ports.items():
            if port > HIGHEST_PORT:
                what = "the bus (port + 10000)" if name == "cluster-port" else name
                ports = f"ports {nodes[0].probe.port} to {nodes[-1].probe.port}"
                raise ValueError(f"{ports} leave no room for {what}: {port} is above {HIGHEST_PORT}")
            if taken.setdefault(port, name) != name:
                raise ValueError(
                    f"{taken[port]} and {name} would both be {port}: each node gets the next number of every port, "
                    f"so they must be at least {len(nodes)} apart"
                )


def _bound_addresses(config: Config) -> list[str]:
    return [address.removeprefix("-") for address in config.bind]


def _is_local(config: Config, given: frozenset[str]) -> bool:
    """Whether nodes with these options serve only this host."""
    if "bind" in given:
        return set(_bound_addresses(config)) <= {"127.0.0.1", "::1"} and "cluster-announce-ip" not in given
    return given.isdisjoint(_OPENING)


def probe_host(config: Config) -> str:
    """Where on this host the nodes answer: loopback, unless ``bind`` names only other addresses."""
    bound = _bound_addresses(config)
    if not bound or {"127.0.0.1", "0.0.0.0", "*"} & set(bound):
        return "127.0.0.1"
    return "::1" if bound[0] in ("::", "::*") else bound[0]
