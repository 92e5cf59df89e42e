"""Kills a node that has an AOF at a random moment, while writers record their acknowledged writes."""

import shutil
import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from random import Random

from .oracle import SETTINGS
from .processes import Node, wait_for
from .wire import Client, request
from .writers import Writer

#: With everysec a power cut may lose this many seconds of writes; a killed process loses less.
EVERYSEC_SECONDS = 2.0


def _push(name: str, client: Client, numbers: range) -> Iterator[int]:
    client.send_bytes(b"".join(request("RPUSH", name, number) for number in numbers))
    return (number for number in numbers if client.read() == number)


def crash_once(folder: Path, policy: str, rng: Random, *, rewrites: bool) -> None:
    """Kill a node in ``folder`` during writes and restart it.

    Asserts that the data is a prefix of the writes sent, and includes all that ``appendfsync`` guarantees.
    """
    options = SETTINGS | {"appendonly": "yes", "appendfsync": policy, "dir": str(folder)}
    options |= {"auto_aof_rewrite_min_size": "16kb", "auto_aof_rewrite_percentage": 20} if rewrites else {}
    node = Node(**options).start()
    connect = partial(node.client, timeout=30.0)
    writers = {f"list:{depth}": Writer(connect, partial(_push, f"list:{depth}"), batch=depth) for depth in (1, 7, 40)}
    with ExitStack() as stack:
        stack.callback(node.kill)
        with node.client() as client:
            client.must("FLUSHALL")
        for writer in writers.values():
            stack.enter_context(writer)
        target = rng.randint(1, 4000)
        wait_for(lambda: sum(writer.latest for writer in writers.values()) >= target, 60.0)
        node.kill()
        killed = time.monotonic()
    node.start()
    try:
        with node.client() as client:
            for name, writer in writers.items():
                found = [int(number) for number in client.must("LRANGE", name, 0, -1)]
                assert found == list(range(1, len(found) + 1)), f"{name} has a gap"
                # The kernel keeps a killed process's writes, and every policy writes before it replies.
                promised = writer.latest
                if policy == "everysec":
                    promised = max(
                        (number for number, at in writer.acknowledged if at <= killed - EVERYSEC_SECONDS), default=0
                    )
                assert promised <= len(found) <= writer.sent, f"{name}: {len(found)}, promised {promised}"
    finally:
        node.kill()
        shutil.rmtree(folder / "appendonlydir", ignore_errors=True)
