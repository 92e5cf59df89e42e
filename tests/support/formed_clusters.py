"""Forms a cluster of real nodes, and reads what they know of it."""

import re
import subprocess
from collections.abc import Callable

from tests.support.forks import run_admin
from tests.support.processes import Node

Start = Callable[..., list[Node]]


def redis_cli(*words: object, expect: int = 0) -> str:
    """Runs the real redis-cli and returns its output."""
    done = subprocess.run(["redis-cli", *map(str, words)], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == expect, done.stdout + done.stderr
    return done.stdout + done.stderr


def admin(*words: object, expect: int = 0) -> str:
    """Runs shardkv-admin and returns its output."""
    done = run_admin(*words, timeout=60)
    assert done.returncode == expect, done.stdout + done.stderr
    return done.stdout + done.stderr


def addresses(nodes: list[Node]) -> list[str]:
    """HOST:PORT of each."""
    return [f"{node.host}:{node.port}" for node in nodes]


def text(reply: object) -> str:
    """A bulk reply as text."""
    assert isinstance(reply, bytes)
    return reply.decode()


def state_of(node: Node) -> str:
    """This node's cluster_state."""
    with node.client() as client:
        match = re.search(r"cluster_state:(\w+)", text(client("CLUSTER", "INFO")))
    assert match is not None
    return match[1]


def line_about(witness: Node, subject: str) -> str:
    """One node's CLUSTER NODES line for another, by id."""
    with witness.client() as client:
        lines = text(client("CLUSTER", "NODES")).split("\n")
    return next(line for line in lines if line.startswith(subject))


def id_of(node: Node) -> str:
    """CLUSTER MYID."""
    with node.client() as client:
        return text(client("CLUSTER", "MYID"))
