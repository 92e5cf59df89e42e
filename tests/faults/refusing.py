"""A node whose system calls fail, and ways to look at it."""

import errno
import json
import mmap
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from tests.support import failing_node
from tests.support.failing_node import PLAN_BYTES, SHORT
from tests.support.processes import Node, OptionValue
from tests.support.wire import Client
from tests.support.wire_replies import Verbatim

#: Transient errors, which the environment cannot make permanent.
PASSING: Final = (SHORT, errno.EAGAIN, errno.EINTR, errno.ECONNABORTED)


class FailingNode(Node):
    """A node with injectable system call failures."""

    def __init__(self, control: Path, **options: OptionValue) -> None:
        super().__init__(**options)
        control.mkdir()
        (control / "plan").write_bytes(bytes(PLAN_BYTES))
        (control / "calls").touch()
        with (control / "plan").open("r+b") as file:
            self._plan = mmap.mmap(file.fileno(), PLAN_BYTES)
        self._calls = control / "calls"
        self.program = (sys.executable, str(failing_node.__file__), str(control), "redis.conf")

    def order(self, **plan: Any) -> None:
        """Set the failures to inject; see ``failing_node``."""
        self._plan[:] = json.dumps(plan).encode().ljust(PLAN_BYTES, b"\0") if plan else bytes(PLAN_BYTES)

    def sites_of(self, work: Callable[[], object], where: str = "anywhere") -> list[str]:
        """The sites of the calls that the node makes for some work, anywhere or only in its "event loop"."""
        self._calls.write_bytes(b"")
        self.order(record=where)
        work()
        self.order()
        return list(dict.fromkeys(self._calls.read_text().splitlines()))

    @contextmanager
    def refusing(self, error: int, **plan: Any) -> Iterator[None]:
        """Make calls fail during the block."""
        self._calls.write_bytes(b"")
        self.order(errno=error, once=error in PASSING, **plan)
        try:
            yield
        finally:
            self.order()

    def was_refused(self) -> bool:
        """Whether any call failed in the last such block."""
        return bool(self._calls.read_bytes())


def info(client: Client, section: str) -> dict[str, str]:
    """The fields of a section of INFO."""
    reply = client.must("INFO", section)
    text = reply.text if isinstance(reply, Verbatim) else reply
    assert isinstance(text, bytes)
    return dict(line.split(":", 1) for line in text.decode().splitlines() if ":" in line)


def copy(node: Node, client: Client) -> bool:
    """A full synchronisation, from the primary's side."""
    words = ["redis-cli", "-p", str(node.port), "--rdb", "-"]
    try:
        return not subprocess.run(words, capture_output=True, timeout=30, check=False).returncode
    except subprocess.TimeoutExpired:
        return False
