"""Compares what subscribers get from shardkv and from Redis."""

from tests.compat.versions import meant
from tests.support.differential import requests_of, server_time
from tests.support.engine_client import BEGIN, EngineClient
from tests.support.processes import Server
from tests.support.wire import Client

#: A connection's name, and whether it speaks RESP3.
Cast = dict[str, bool]
QUIET = 0.05  # seconds in which nothing more must come at the end of a script


RESP2: Cast = {"a": False, "b": False, "w": False}
RESP3: Cast = {"a": True, "b": True, "w": True}


def differences(server: Server, script: str, cast: Cast) -> list[str]:
    """What the connections read differently, as readable lines. The server loses all its keys first."""
    theirs = {name: server.client(resp3=resp3) for name, resp3 in cast.items()}
    try:
        return _differences(server, theirs, script, cast)
    finally:
        for client in theirs.values():
            client.close()


def _differences(server: Server, theirs: dict[str, Client], script: str, cast: Cast) -> list[str]:
    ids = {name: int(client.must("CLIENT", "ID")) for name, client in theirs.items()}
    first = theirs["w"]
    first.must("FLUSHALL")
    root = EngineClient()
    root.now = max(BEGIN, server_time(first.must("TIME")))
    ours: dict[str, EngineClient] = {}
    for name, resp3 in cast.items():
        root.engine.clients.next_session = ids[name]
        ours[name] = root.other(resp3=resp3)
    found: list[str] = []
    for line in requests_of(script):
        name, words = line[0].decode(), [_numbered(word, ids) for word in line[1:]]
        if words == [b"-"]:
            theirs.pop(name).close()
            root.engine.clients.disconnect(ours.pop(name).session)
            # The server notices a disconnect asynchronously; a round trip on another connection waits for that.
            first.must("PING")
            continue
        ours[name].send(*words)
        theirs[name].send(*words)
        for reader, client in ours.items():
            client.settle()
            got = client.taken()
            expected = _read(theirs[reader], len(got))
            if got != expected and not meant(server, words, got, expected):
                shown = b" ".join(words).decode("utf-8", "backslashreplace")
                found.append(f"{name}: {shown}, as {reader} reads it\n    ours   {got!r}\n    theirs {expected!r}")
    for name, connection in theirs.items():
        if connection.pending(QUIET):
            found.append(f"{name} reads more: {_read(connection, 1)!r} ...")
    return found


def _numbered(word: bytes, ids: dict[str, int]) -> bytes:
    return b"%d" % ids[word[1:].decode()] if word[:1] == b"$" and word[1:].decode() in ids else word


def _read(client: Client, size: int) -> bytes:
    """As many bytes as we have sent, or fewer when no more come."""
    data = b""
    client.socket.settimeout(1.0)
    try:
        while len(data) < size:
            more = client.socket.recv(size - len(data))
            if not more:
                break
            data += more
    except TimeoutError:
        pass
    return data


def agree(server: Server, script: str, cast: Cast) -> None:
    """Assert that every connection reads the same bytes."""
    found = differences(server, script, cast)
    assert not found, "\n" + "\n".join(found)
