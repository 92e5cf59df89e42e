"""Scrapes the metrics of every node while the tests of faults run, as Prometheus would.

A node that is killed, frozen or cut off need not answer, and a test may have changed its password. Any other answer
must have all metrics. Nodes whose system calls fail by a plan are left out, because a scrape would use up the failures.
"""

import atexit
import os
import sys
from base64 import b64encode
from collections.abc import Callable
from contextlib import ExitStack, closing
from http.client import HTTPConnection, HTTPException
from itertools import cycle
from random import sample
from threading import Event, Thread
from typing import Final, Self
from unittest.mock import patch

from shardkv_testing.ports import FIRST, is_free, own_ports
from shardkv_testing.process import ServerProcess

from tests.support.launched import LaunchedHost
from tests.support.processes import Node

INTERVAL_SECONDS: Final = 1.0
#: This worker's share of the ports below those of the nodes, so that a node that is down finds its own ports free.
_OWN: Final = sorted({FIRST - 1 - (port - FIRST) // 10 for port in own_ports()})
_PORTS: Final = cycle(sample(_OWN, len(_OWN)))


class Scraping(ExitStack):
    """Within its ``with`` block, each node that starts gets a metrics port and a thread that scrapes it. The thread is
    in the network namespace of the one that starts the node."""

    def __init__(self) -> None:
        super().__init__()
        self.scrapes = 0
        self.errors: list[str] = []
        self._ended = Event()

    def __enter__(self) -> Self:
        begin, launch = ServerProcess.begin, LaunchedHost.start

        def begin_node(server: ServerProcess) -> None:
            is_scraped = tuple(getattr(server, "program", Node.program)[:3]) == Node.program
            if is_scraped and "metrics-port" not in server.options:
                server.options["metrics-port"] = next(filter(is_free, _PORTS))
            begin(server)
            if is_scraped:
                pid, owner = server.pid, getattr(server, "cluster", server)
                self._watch(server.host, int(server.options["metrics-port"]), owner, lambda: server.pid == pid)

        def launch_host(host: LaunchedHost) -> None:
            launch(host)
            launcher, first = host.launcher, host.cluster.port + 2 * host.cluster.most_nodes
            for port in range(first, first + len(host.nodes)):
                self._watch(host.ip, port, host.cluster, lambda: launcher.returncode is None)

        self.enter_context(patch.object(ServerProcess, "begin", begin_node))
        self.enter_context(patch.object(LaunchedHost, "start", launch_host))
        self.callback(self._ended.set)
        return self

    def _watch(self, host: str, port: int, owner: object, runs: Callable[[], bool]) -> None:
        def repeat() -> None:
            while not self._ended.wait(INTERVAL_SECONDS) and runs():
                self._scrape(host, port, getattr(owner, "password", None))

        Thread(target=repeat, daemon=True).start()

    def _scrape(self, host: str, port: int, password: str | None) -> None:
        login = {"Authorization": b"Basic " + b64encode(f"default:{password}".encode())} if password else {}
        try:
            with closing(HTTPConnection(host, port, timeout=5)) as connection:
                connection.request("GET", "/metrics", headers=login)
                with connection.getresponse() as answer:
                    body = answer.read()
        except OSError, HTTPException:
            return
        if answer.status == 200 and body.endswith(b"\nredis_exporter_last_scrape_error 0.0\n"):
            self.scrapes += 1
        elif answer.status != 401:
            self.errors.append(f"/metrics of {host}:{port} has status {answer.status}, and ends with {body[-100:]!r}")


def scrape_until_exit() -> None:
    """For a program: report the scrapes at its end, and exit with 1 if one has failed."""
    scraping = Scraping().__enter__()

    @atexit.register
    def report() -> None:
        print(*scraping.errors, f"{scraping.scrapes} complete scrapes, {len(scraping.errors)} errors", sep="\n")
        if scraping.errors:
            sys.stdout.flush()
            os._exit(1)
