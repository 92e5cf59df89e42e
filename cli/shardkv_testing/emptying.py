"""Empties the nodes of an earlier test in place, for an application that is still connected to them.

A new process is the surest way to forget a test, but it closes all connections, and a subscriber's thread does not
survive that. So nodes with idle or subscribed connections are emptied instead, unless the test has changed something
that no command can undo.
"""

import os
import shutil
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from shardkv_cli.other_processes import is_stopped

from shardkv.config import Config
from shardkv.errors import ReplyError

from .fake_files import real_files
from .process import wait_for
from .requests import Requests
from .server import LASTING_COMMANDS, Server

#: A node that takes longer for a reply is replaced. It may be in an endless script, or in CLIENT PAUSE.
REPLY_SECONDS: Final = 3.0
#: This command is sent before each test. If INFO lacks it afterwards, the test has restarted the node or has reset its
#: statistics, which then do not show all that it has done.
_MARK: Final = ("LATENCY", "RESET")
_FORGET_HISTORY: Final = (
    ("ACL", "LOG", "RESET"),
    ("SLOWLOG", "RESET"),
    ("COMMANDLOG", "RESET", "large-request"),
    ("COMMANDLOG", "RESET", "large-reply"),
    ("CONFIG", "RESETSTAT"),
    _MARK,
)
#: CONFIG GET finds these only by their full names.
_HIDDEN_OPTIONS: Final = tuple(name for name, option in Config.names.items() if option.hidden or option.guarded)
_WRITING_FILES: Final = ("rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled")


class InitialState:
    """The state of a server, or of the nodes of a cluster, before their first test."""

    @real_files()
    def __init__(self, nodes: Sequence[Server]) -> None:
        self._nodes: list[_Node] = []
        self.kept_connections = 0  #: how many have stayed open at the last ``restore``
        with suppress(OSError, ReplyError):  # Its options may forbid these commands. Then it is always replaced.
            self._nodes = [_Node(node) for node in nodes]

    @real_files()
    def restore(self) -> bool:
        """Empty the nodes if a client is idle or subscribed there. If this returns False, they must be replaced."""
        try:
            if not all(node.is_running() for node in self._nodes):
                return False
            self.kept_connections = sum(not _is_in_request(client) for node in self._nodes for client in node.clients())
            if not self.kept_connections:
                return False
            if not (
                any(node.is_primary for node in self._nodes) and all(node.can_be_emptied() for node in self._nodes)
            ):
                return False
            for node in self._nodes:
                node.end_requests()
                node.restore_options()
                node.request("SCRIPT", "FLUSH")
            offsets = dict(node.flush() for node in self._nodes if node.is_primary)
            for node in self._nodes:
                node.wait_for_flush(offsets)
            return all(node.forget_history() for node in self._nodes)
        except OSError, ReplyError:
            return False
        finally:
            for node in self._nodes:
                node.request.close()


def _is_in_request(client: dict[str, str]) -> bool:
    """Whether a client is blocked, or has begun a transaction."""
    return "b" in client["flags"] or "x" in client["flags"]


class _Node:
    """One node, with its state before the first test. Its methods raise OSError and ReplyError."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.request = Requests(server.host, server.port, server.password, REPLY_SECONDS)
        self._pid, self._given = server.pid, dict(server.options)
        self._options = _options(server.request)
        self._place = self._place_in_cluster(server.request)
        self.is_primary = "role:master" in server.request("INFO", "replication")
        self._files, self._log_size = set(os.listdir(server.folder)), server.log_path.stat().st_size
        server.request(*_MARK)

    def _place_in_cluster(self, request: Requests) -> object:
        """The flags, the primary and the slots of each node, and the options and users of the cluster."""
        if self._options["cluster-enabled"] == "no":
            return None
        lines = (line.split() for line in request("CLUSTER", "NODES").splitlines())
        return {words[0]: (words[2:4], words[8:]) for words in lines}, request("CLUSTER", "SHARED")

    def _info(self, section: str) -> dict[str, str]:
        return dict(line.split(":", 1) for line in self.request("INFO", section).splitlines() if ":" in line)

    def is_running(self) -> bool:
        """Whether the first process still runs, and is not paused."""
        server = self.server
        return server.pid is not None and server.pid == self._pid and not server.ended and not is_stopped(server.pid)

    def clients(self) -> list[dict[str, str]]:
        """The fields of CLIENT LIST for the connections of applications."""
        self.server.request.close()
        self.request("PING")  # By the reply, the node has noticed the connections that were closed before.
        lines = self.request("CLIENT", "LIST", "SKIPME", "yes", "NOT-NAME", "cluster-proxy").splitlines()
        clients = (dict(field.partition("=")[::2] for field in line.split(" ")) for line in lines)
        return [client for client in clients if not {"S", "M"} & set(client["flags"])]

    def can_be_emptied(self) -> bool:
        """Whether commands can undo all that the test has changed."""
        counted = self.request("INFO", "commandstats")
        return (
            f"cmdstat_{'|'.join(_MARK).lower()}:" in counted
            and not any(f"cmdstat_{name}" in counted for name in LASTING_COMMANDS)
            and self.server.options == self._given
            and "loadmodule" not in self._given  # a module may keep state beside its keys
            and self._place_in_cluster(self.request) == self._place
        )

    def end_requests(self) -> None:
        """Close the connections that are blocked or have an open transaction, as a new process would. A worker that
        waits without a timeout expects that, but no empty reply."""
        for flag in "bx":
            self.request("CLIENT", "KILL", "FLAGS", flag)

    def restore_options(self) -> None:
        """Undo CONFIG SET."""
        now = _options(self.request)
        for name, value in self._options.items():
            if now[name] != value:
                self.request("CONFIG", "SET", name, value)

    def flush(self) -> tuple[str, int]:
        """Delete the keys and functions of a primary. Returns its replication ID and offset after that."""
        self.request("FLUSHALL", "SYNC")
        self.request("FUNCTION", "FLUSH")
        return self._position()

    def wait_for_flush(self, offsets: dict[str, int]) -> None:
        """Wait until a replica has applied what ``flush`` has done on its primary."""

        def has_caught_up() -> bool:
            history, offset = self._position()
            return history in offsets and offset >= offsets[history]

        wait_for(has_caught_up, REPLY_SECONDS, "the replica is empty")

    def _position(self) -> tuple[str, int]:
        info = self._info("replication")
        return info["master_replid"], int(info["master_repl_offset"])

    def forget_history(self) -> bool:
        """Remove the test's files, log lines and statistics. Returns False if a file cannot be removed safely."""
        persistence, folder = self._info("persistence"), self.server.folder
        if any(persistence[name] != "0" for name in _WRITING_FILES):
            return False
        (folder / self._options["dbfilename"]).unlink(missing_ok=True)
        if self._options["appendonly"] == "no":
            shutil.rmtree(folder / self._options["appenddirname"], ignore_errors=True)
        for words in _FORGET_HISTORY:
            self.request(*words)
        os.truncate(self.server.log_path, self._log_size)
        self.server.tampered = False
        # A node that has saved keeps its lock.
        return set(os.listdir(folder)) <= self._files | {f"{self._options['dbfilename']}.lock"}


def _options(request: Requests) -> dict[str, str]:
    words = request("CONFIG", "GET", "*", *_HIDDEN_OPTIONS)
    return dict(zip(words[::2], words[1::2], strict=True))
