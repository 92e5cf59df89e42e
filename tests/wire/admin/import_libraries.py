"""The function libraries of a server."""

from tests.support.any_cluster import ask
from tests.support.processes import Server


def libraries(server: Server) -> set[bytes]:
    return {entry[1] for entry in ask(server, "FUNCTION", "LIST")}
