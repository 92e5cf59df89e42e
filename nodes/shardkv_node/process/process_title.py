"""The process title of the node (``set-proc-title``, ``proc-title-template``), and of its saving children."""

from pathlib import Path
from typing import Final

from shardkv.config import Config
from shardkv.config.templates import filled
from shardkv.utf8 import to_bytes

from ..platforms import set_title

PROGRAM: Final = "shardkv-node"
#: The names of children by their kinds.
_CHILDREN: Final = {"rdb": "shardkv-rdb-bgsave", "aof": "shardkv-aof-rewrite"}


class ProcessTitle:
    """Keeps the title up to date as options change."""

    def __init__(self, config: Config, config_file: Path | None) -> None:
        self._config = config
        self._config_file = config_file

    def show(self, title: str = PROGRAM) -> None:
        """Set the title from the template and this name."""
        if self._config.set_proc_title:
            text = filled(self._config.proc_title_template, self._parts(title)).rstrip()
            set_title(to_bytes(text).decode("utf-8", "backslashreplace"))

    def show_child(self, kind: str) -> None:
        """Set the title in a forked child."""
        self.show(_CHILDREN.get(kind, f"shardkv-{kind}"))

    def options_changed(self, changed: frozenset[str]) -> None:
        """Apply the current options."""
        if changed & {"proc-title-template", "port", "tls-port", "bind"}:
            self.show()

    def _parts(self, title: str) -> dict[str, str]:
        config = self._config
        port = config.port or config.tls_port
        address = config.bind[0] if config.bind else "*"
        return {
            "title": title,
            "listen-addr": f"{address}:{port}" if port else config.unixsocket,
            "server-mode": "[cluster]" if config.cluster_enabled else "",
            "port": str(config.port),
            "tls-port": str(config.tls_port),
            "unixsocket": config.unixsocket,
            "config-file": str(self._config_file or "-"),
        }
