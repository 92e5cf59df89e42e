"""Compares cluster mode with a reference server, using clusters of one or two nodes of each kind.

Both sides run the same scripts in RESP2 and RESP3. Node IDs, ports and times are normalized first. IDs and ports have
equal lengths on both sides, so length prefixes are compared too.
"""

import re
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager

from tests.compat.versions import meant

from .differential import requests_of
from .processes import Node, OptionValue, Server, wait_for
from .wire import Client

OPTIONS: dict[str, OptionValue] = {
    "cluster_enabled": "yes",
    "cluster_node_timeout": 2000,
    "cluster_require_full_coverage": "no",
    "save": "",
    "appendonly": "no",
}

#: Where a number in a reply is a port. The same digits may be a slot or a count elsewhere.
_PORT = re.compile(
    rb"""( (?:MOVED|ASK)\ \d+\ \S*:    # a redirection
         | 127\.0\.0\.1: | :(?=\d+@) | @  # an address, with its bus port
         | port(?:\r\n)?[:=]            # CLUSTER SHARDS, INFO
         | :(?=\d+\r\n\$40\r\n)         # CLUSTER SLOTS: before the node's id
         )(\d+)""",
    re.VERBOSE,
)


def without_ports(raw: bytes, ports: dict[bytes, bytes]) -> bytes:
    """A reply with these ports replaced."""
    return _PORT.sub(lambda found: found[1] + ports.get(found[2], found[2]), raw)


class Side:
    """The nodes of one kind, ``a`` and perhaps ``b``, and how their names are normalized."""

    def __init__(self, *nodes: Server) -> None:
        self.nodes = dict(zip("ab", nodes, strict=False))
        self.names: list[tuple[bytes, bytes]] = []
        self.ports: dict[bytes, bytes] = {}
        self.learn()

    def learn(self) -> None:
        """Read the current node IDs (CLUSTER RESET HARD changes them)."""
        self.names = []
        for letter, node in self.nodes.items():
            with node.client() as client:
                known = client.must("CLUSTER", "MYID")
            self.names.append((known, letter.encode() * 40))
            self.ports[b"%d" % node.port] = letter.encode() * 5
            self.ports[b"%d" % (node.port + 10_000)] = letter.upper().encode() * 5

    def filled(self, words: list[bytes]) -> list[bytes]:
        """A request with this side's own ids in it."""
        places = {b"<%b>" % shown[:1]: name for name, shown in self.names}
        return [places.get(word, word) for word in words]

    def plain(self, raw: bytes) -> bytes:
        """A reply with this side's IDs and ports normalized."""
        for name, shown in self.names:
            raw = raw.replace(name, shown)
        return without_ports(raw, self.ports)


def _shape(words: list[bytes], raw: bytes) -> bytes:
    """Remove times and counters from replies that describe nodes."""
    sub = words[1].lower() if words[0].lower() == b"cluster" and len(words) > 1 else b""
    if sub == b"info":
        raw = re.sub(rb"cluster_(stats_messages_[\w-]+|current_epoch|my_epoch):\d+\r\n", rb"", raw)
        raw = re.sub(rb"cluster_slot_migration_\w+:\d+\r\n", rb"", raw)  # counters that Redis has had since 8.4
        raw = re.sub(rb"cluster_voters\w*:\d+\r\n", rb"", raw)  # Redis has no list of voters.
        return re.sub(rb"^([$=])\d+", rb"\1", raw)
    if sub in (b"nodes", b"replicas", b"slaves"):
        raw = re.sub(rb" \d+ \d+ \d+ (dis)?connected", rb" ping pong epoch \1connected", raw)
        # Nodes come in no order, and times make the length differ.
        lines = re.findall(rb"[ab]{40} [^\n]*", raw)
        return b"\n".join([raw[:1], b"%d" % raw.count(b"\n"), *sorted(lines)]) if lines else raw
    if sub == b"shards":
        # Shards come in no order. Each begins with its slots.
        head, *shards = re.split(rb"(?=[*%]\d+\r\n\$5\r\nslots\r\n)", raw)
        return b"".join([head, *sorted(shards)])
    if sub == b"getkeysinslot" or words[0].lower() in (b"scan", b"keys"):
        return b"\n".join(sorted(raw.split(b"\n")))
    if sub == b"bumpepoch":
        return b"+\r\n"  # the highest epoch depends on gossip timing
    if sub == b"slot-stats":
        return re.sub(rb"(cpu-usec\r\n:)[1-9]\d*", rb"\1some", raw)
    if sub == b"help":
        return raw.split(b"\r\n")[1]
    return raw


class Player:
    """Runs a script on one side, with connections by name (``a``, ``a2``, ``b``), opened when first named."""

    def __init__(self, side: Side, resp3: bool) -> None:
        self.side = side
        self.resp3 = resp3
        self.clients: dict[str, Client] = {}

    def client(self, name: str) -> Client:
        if name not in self.clients:
            self.clients[name] = self.side.nodes[name[0]].client(self.resp3)
        return self.clients[name]

    def play(self, line: list[bytes]) -> bytes:
        """``a: WORD ...`` answers; ``a< WORD ...`` only sends; ``a>`` reads what comes; ``wait 30`` is in ms."""
        head, words = line[0].decode(), self.side.filled(line[1:])
        if head == "wait":
            time.sleep(int(words[0]) / 1000)
            return b""
        client = self.client(head[:-1])
        if head[-1] == "<":
            client.send(*words)
            return b""
        if head[-1] == ":":
            client.send(*words)
        raw = client.read_raw()
        if words and words[0].lower().endswith(b"subscribe"):
            while client.pending(0.02):
                raw += client.read_raw()
        return _shape(words, self.side.plain(raw)) if words else self.side.plain(raw)

    def close(self) -> None:
        for client in self.clients.values():
            client.close()


def agree(ours: Side, theirs: Side, script: str) -> None:
    found = []
    for resp3 in (False, True):
        with closing(Player(ours, resp3)) as left, closing(Player(theirs, resp3)) as right:
            for line in requests_of(script):
                if line[0][-1:] not in (b":", b"<", b">") and line[0] != b"wait":
                    line = [b"a:", *line]
                got, expected = left.play(line), right.play(line)
                if got != expected and not meant(theirs.nodes["a"], line[1:], got, expected):
                    shown = b" ".join(line).decode("utf-8", "backslashreplace")
                    found.append(f"RESP{3 if resp3 else 2} {shown}\n    ours   {got!r}\n    theirs {expected!r}")
    assert not found, "\n" + "\n".join(found)


def _serves(node: Server) -> bool:
    with node.client() as client:
        return b"cluster_state:ok" in client.must("CLUSTER", "INFO")


def _has_voters(node: Server) -> bool:
    with node.client() as client:
        return b"cluster_voters_record_sets:1" in client.must("CLUSTER", "INFO")


def _knows_both(node: Server) -> bool:
    with node.client() as client:
        table = client.must("CLUSTER", "NODES")
    return table.count(b" connected") == 2 and b"handshake" not in table


@contextmanager
def one_of_each(other: type[Server], **options: OptionValue) -> Iterator[tuple[Side, Side]]:
    """One node of each kind, with the slots 0-10000."""
    with ExitStack() as stack:
        sides = [stack.enter_context(kind(**OPTIONS, **options)) for kind in (Node, other)]
        for node in sides:
            with node.client() as client:
                client.must("CLUSTER", "ADDSLOTSRANGE", 0, 10000)
        for node in sides:
            wait_for(lambda node=node: _serves(node))  # type: ignore[misc]  # mypy cannot infer it
        yield Side(sides[0]), Side(sides[1])


@contextmanager
def two_of_each(other: type[Server], **options: OptionValue) -> Iterator[tuple[Side, Side]]:
    """Two nodes of each kind that know each other; ``a`` has the slots 0-10000, ``b`` 10001-16000."""
    with ExitStack() as stack:
        sides = [Side(*(stack.enter_context(kind(**OPTIONS, **options)) for _ in "ab")) for kind in (Node, other)]
        for side in sides:
            for epoch, (letter, slots) in enumerate((("a", (0, 10000)), ("b", (10001, 16000))), 1):
                with side.nodes[letter].client() as client:
                    client.must("CLUSTER", "SET-CONFIG-EPOCH", epoch)
                    client.must("CLUSTER", "ADDSLOTSRANGE", *slots)
            with side.nodes["a"].client() as client:
                client.must("CLUSTER", "MEET", "127.0.0.1", side.nodes["b"].port)
        for side in sides:
            for node in side.nodes.values():
                wait_for(lambda node=node: _knows_both(node) and _serves(node))  # type: ignore[misc]  # mypy cannot infer it
        wait_for(lambda: all(map(_has_voters, sides[0].nodes.values())), 30)
        yield sides[0], sides[1]
