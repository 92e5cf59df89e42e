"""Compares every replica with its primary at the end of each test and fault run, as ``check --data`` does.

Importing this module makes every server known here when it starts, and compares its data before it is stopped for
good. The plugin ``failures.py`` also compares all running servers after each test, and fails the test if they differ.
Outside of pytest, a difference makes the program exit with 1.

A pair that cannot be compared, because a node is down, paused, or of an earlier release, is left out.
"""

import atexit
import os
import sys
from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import wraps
from pathlib import Path
from typing import Final
from weakref import WeakKeyDictionary

import trio
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.advice.replica_data import differing_replicas
from shardkv_cli.client import connect
from shardkv_cli.exits import Failure
from shardkv_cli.survey.comparing import Result, compare_shard
from shardkv_testing.cluster import Cluster
from shardkv_testing.process import ServerProcess

#: Seconds to wait for a reply. A node that a test has left unable to answer must not hold up the suite.
TIMEOUT: Final = 1.0

#: What has been found, and not yet reported.
differences: list[str] = []
#: Whether servers are compared before they stop. It is off where that has just been done.
compares_at_stop = True
_started: WeakKeyDictionary[ServerProcess, None] = WeakKeyDictionary()


def compare_copies(concerned: Collection[ServerProcess] | None = None) -> list[Result]:
    """Compare the running primaries with their replicas, or only the pairs that include a ``concerned`` server."""
    running = [server for server in _started if _runs(server)]
    if len(running) < 2 or not (concerned is None or any(server in running for server in concerned)):
        return []
    with ThreadPoolExecutor(1) as thread:  # the caller may be within a trio.run of its own
        results = thread.submit(trio.run, _compare, running, running if concerned is None else concerned).result()
    differences.extend(found.text for found in differing_replicas(results, data=True) if found.kind == "data")
    return results


def _runs(server: ServerProcess) -> bool:
    if getattr(server, "is_foreign", False) or server.pid is None or server.ended:
        return False
    with suppress(OSError):
        return Path(f"/proc/{server.pid}/stat").read_text().rpartition(")")[2].split()[0] != "T"
    return True


def _access(server: ServerProcess) -> Access:
    password = getattr(server, "options", {}).get("requirepass")
    return getattr(server, "access", None) or Access(password and str(password), timeout=TIMEOUT)


async def _compare(running: list[ServerProcess], concerned: Collection[ServerProcess]) -> list[Result]:
    by_port = {server.port: server for server in running}
    shards: dict[ServerProcess, list[Address]] = {}
    for server in running:
        with suppress(Failure):
            async with connect(Address(server.host, server.port), _access(server)) as client:
                role = await client.ask("ROLE")
            primary = by_port.get(role[2]) if role[0] == b"slave" and role[3] == b"connected" else None
            if primary is not None and (server in concerned or primary in concerned):
                shards.setdefault(primary, []).append(Address(server.host, server.port))
    results = []
    for primary, replicas in shards.items():
        results += await compare_shard(Address(primary.host, primary.port), replicas, _access(primary), data=True)
    return results


def _before(kind, name, action):
    """Have a method of a class call ``action`` with its object first."""
    method = getattr(kind, name)

    @wraps(method)
    def extended(self):
        action(self)
        return method(self)

    setattr(kind, name, extended)


def before_stop(servers: Collection[ServerProcess]) -> None:
    """These servers are about to end for good."""
    if compares_at_stop:
        compare_copies(servers)
    for server in servers:
        _started.pop(server, None)


@atexit.register
def _report() -> None:
    if differences:
        print(*differences, sep="\n", file=sys.stderr, flush=True)
        sys.stdout.flush()
        os._exit(1)


_before(ServerProcess, "begin", _started.setdefault)
_before(ServerProcess, "stop", lambda server: before_stop([server]))
_before(Cluster, "stop", lambda cluster: before_stop(cluster.nodes))
