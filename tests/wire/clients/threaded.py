"""The number of clients that I/O threads serve."""

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from tests.support.processes import Server, wait_for
from tests.support.wire import Client


def info(client: Client, field: str) -> int:
    """A number of INFO."""
    found = re.search(rb"\n%b:(\d+)" % field.encode(), client.raw("INFO"))
    assert found is not None
    return int(found[1])


def move_to_threads(node: Server, clients: list[Client]) -> None:
    """Send simultaneous requests until I/O threads read all of them."""

    def all_are_threaded() -> bool:
        before = 0
        for turn in range(20):
            if turn == 19:
                before = info(observer, "io_threaded_reads_processed")
            node.pause()
            for client in clients:
                client.send("ECHO", "x")
            node.resume()
            assert [client.reply() for client in clients] == [b"x"] * len(clients)
        return info(observer, "io_threaded_reads_processed") - before >= len(clients)

    with node.client() as observer:
        wait_for(all_are_threaded, 60)


@contextmanager
def threaded_clients(node: Server) -> Iterator[list[Client]]:
    """Six clients on I/O threads."""
    with ExitStack() as stack:
        clients = [stack.enter_context(node.client()) for _ in range(6)]
        move_to_threads(node, clients)
        yield clients
