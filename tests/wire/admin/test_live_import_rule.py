"""Random histories of two sources and a target: an import stops exactly when it would undo somebody else's write.

The model sees the servers only through ordinary commands. SHARDKV_SEED chooses the history.
"""

import re
import time
from dataclasses import dataclass, field, replace
from itertools import count
from pathlib import Path
from random import Random

import pytest

from tests.support.any_cluster import ask
from tests.support.processes import Node, Server, wait_for
from tests.wire.admin.following import begin
from tests.wire.admin.imports import BACKLOG, FAR, files_in
from tests.wire.admin.refused_imports import bring

pytestmark = [pytest.mark.wire, pytest.mark.extended]

#: For each type, the requests that write the new number N to the key K, and those that show its value. Creating a key
#: that exists fails, and does no harm. A request that begins with ! changes how the value is stored, so only the
#: target gets it.
TYPES = {
    "string": ("SET K N", "GET K"),
    "expiring": ("SET K 1 PXAT T", "GET K"),
    "hash": ("HSET K N 1; HPEXPIREAT K T FIELDS 1 N; HSET K last N", "HKEYS K; HGET K last"),
    "list": ("RPUSH K N", "LRANGE K 0 -1"),
    "set": ("SADD K N", "SORT_RO K"),
    "zset": ("ZADD K N N", "ZRANGE K 0 -1"),
    "stream": ("XADD K N f 1; XGROUP CREATE K g 0; XREADGROUP GROUP g c STREAMS K >", "XRANGE K - +; XPENDING K g"),
    "array": ("ARSET K 0 N", "ARGET K 0"),
    "hyperloglog": ("PFADD K N aN bN", "!PFCOUNT K; GETRANGE K 16 -1"),
    "json": ("JSON.SET K $ [N]", "JSON.GET K"),
    "series": ("TS.ADD K N 1", "TS.RANGE K - +"),
    "vectors": ("VADD K VALUES 2 N 1 eN", "VRANGE K - + 1000"),
    "bloom": ("BF.ADD K N", "DUMP K"),
    "cuckoo": ("CF.ADD K N", "DUMP K"),
    "sketch": ("CMS.INITBYDIM K N 3; CMS.INCRBY K item N", "CMS.INFO K; CMS.QUERY K item"),
    "top": ("TOPK.RESERVE K N; TOPK.INCRBY K item N", "TOPK.INFO K; TOPK.LIST K WITHCOUNT"),
    "digest": (
        "TDIGEST.CREATE K; TDIGEST.ADD K N",
        "!TDIGEST.QUANTILE K 0.5; TDIGEST.MIN K; TDIGEST.MAX K; TDIGEST.RANK K 1e9",
    ),
}
LIBRARY = -1
#: A database or LIBRARY, and a name.
Name = tuple[int, str]
Data = dict[Name, object]


def requests(script: str, key: str, number: int = 0) -> list[list[str]]:
    words = {"K": key, "T": str(FAR + number)}
    return [
        [words.get(word) or re.sub(r"(?<![A-Z])N(?![A-Z])", str(number), word) for word in line.lstrip("! ").split()]
        for line in script.split(";")
    ]


def data_of(server: Server, *, is_source: bool = False) -> Data:
    with server.client() as client:
        found: Data = {(LIBRARY, each[1].decode()): each[-1] for each in client.must("FUNCTION", "LIST", "WITHCODE")}
        for database in range(2):
            client.must("SELECT", database)
            for key in map(bytes.decode, client.must("KEYS", "*")):
                script = TYPES[key.partition(":")[0]][1]
                batch, skipped = requests(script, key), script.startswith("!")
                if skipped and not is_source:
                    client.must(*batch[0])
                replies = [client.must(*words) for words in batch[skipped:]]
                if script.startswith("HKEYS"):
                    replies[0].sort()
                found[database, key] = replies, client.must("PEXPIRETIME", key)
    return found


def ids_of(server: Server) -> set[bytes]:
    return set(re.findall(rb"(?:run_id|master_replid2?):(\w+)", ask(server, "INFO"))) - {b"0" * 40}


@dataclass
class Source:
    """A source, and what its imports have done."""

    server: Server
    folder: Path
    left: Data = field(default_factory=dict)  #: the values that count as imported
    released: set[Name] = field(default_factory=set)  #: the names that a cutover has handed to the application
    caught_up: bool = False
    ids: set[bytes] = field(default_factory=set)


class History:
    def __init__(self, sources: list[Source], target: Server, dice: Random) -> None:
        self.sources, self.target, self.dice = sources, target, dice
        self.numbers = count(1)

    def write(self, servers: list[Server], name: Name, *, deletes: bool = False) -> None:
        (database, key), number = name, next(self.numbers)
        print("delete" if deletes else "write", name, number, "on", *(server.port for server in servers))
        if database == LIBRARY:
            code = f"#!lua name={key}\nredis.register_function('{key}', function() return {number} end)"
            batch = [["FUNCTION", "LOAD", "REPLACE", code]]
        else:
            script = "DEL K" if deletes else TYPES[key.partition(":")[0]][0]
            batch = [["SELECT", database], *requests(script, key, number)]
        for server in servers:
            with server.client() as client:
                client.pipeline(batch)

    def name_for(self, owner: object) -> Name:
        """Mostly one that nobody else uses."""
        owner = "shared" if self.dice.random() < 0.03 else owner
        if self.dice.random() < 0.05:
            return LIBRARY, f"lib{owner}"
        return self.dice.randrange(2), f"{self.dice.choice(list(TYPES))}:{owner}"

    def change(self, source: Source) -> None:
        """Something happens between two runs."""
        dice, old, new = self.dice, source.server, self.target
        for _ in range(dice.randrange(15)):
            self.write([old], self.name_for(old.port), deletes=dice.random() < 0.25)
        events = {"nothing": 3, "own key": 3, "imported key": 4, "both sides": 3, "overflow": 2, "flush source": 1}
        events |= {"restart source": 1, "flush target": 1, "restart target": 2, "restart target empty": 1}
        (event,) = dice.choices(list(events), list(events.values()))
        print(event)
        match event:
            case "own key":
                self.write([new], self.name_for("own"))
            case "imported key":
                for name in dice.choices(sorted(source.left) or [self.name_for(old.port)], k=dice.randint(1, 3)):
                    self.write([new], name, deletes=dice.random() < 0.3)
            case "both sides":
                self.write([new, old], self.name_for(old.port), deletes=dice.random() < 0.25)
            case "overflow":
                for _ in range(40):
                    ask(old, "PUBLISH", "channel", "x" * BACKLOG)
            case "flush source" | "flush target":
                ask(old if event == "flush source" else new, dice.choice(("FLUSHALL", "FLUSHDB")))
            case "restart source" | "restart target" | "restart target empty":
                server = old if event == "restart source" else new
                if event.endswith("empty"):
                    ask(server, "FLUSHALL")
                    ask(server, "FUNCTION", "FLUSH")
                ask(server, "SAVE")
                server.restart()

    def conflicts(self, source: Source, wanted: Data, there: Data) -> set[Name]:
        """The names under which a run would undo somebody else's write."""
        known = source.left.keys() | source.released
        if known - there.keys() and all(name[0] == LIBRARY for name in known & there.keys()):  # It begins anew.
            source.left = {name: value for name, value in source.left.items() if name in there}
            source.released = set()
            source.caught_up = False
        changing = {name for name in wanted.keys() | source.left.keys() if wanted.get(name) != there.get(name)}
        written = {name for name in changing if name in there and there[name] != source.left.get(name)}
        deleted = (changing - there.keys()) & known if source.caught_up else set()
        return written | deleted

    def kill_a_run(self, source: Source, wanted: Data, there: Data) -> None:
        """The source writes meanwhile, to keys that nobody else has touched."""
        position = source.folder / "position"
        saved = position.exists() and position.stat().st_mtime_ns
        names = sorted(name for name, value in source.left.items() if wanted.get(name) == value == there.get(name))
        with begin(source.server, self.target, position) as running:
            try:
                wait_for(lambda: position.exists() and position.stat().st_mtime_ns != saved, 120)
                for name in self.dice.choices(names, k=self.dice.randrange(20)) if names else ():
                    self.write([source.server], name, deletes=self.dice.random() < 0.2)
                    time.sleep(self.dice.random() / 20)
                assert running.poll() is None, running.communicate()
            finally:
                running.kill()
        print("killed a run")

    def run(self, source: Source) -> None:
        wanted, there = data_of(source.server, is_source=True), data_of(self.target)
        before, files = replace(source), files_in(source.folder)
        conflicts = self.conflicts(source, wanted, there)
        is_other_source = source.caught_up and source.ids.isdisjoint(ids_of(source.server))
        lost = (source.left.keys() & there.keys()) - wanted.keys() if is_other_source else set()
        if not (conflicts or lost) and self.dice.random() < 0.2:
            self.kill_a_run(source, wanted, there)
            wanted = data_of(source.server, is_source=True)
        replaces, cuts_over = self.dice.random() < 0.3, self.dice.random() < 0.1
        options = [*(["--hold", "600"] if cuts_over else ["--wait"]), *["--replace"] * replaces]
        result = bring(source.server, self.target, source.folder, "--yes", *options)
        print("import from", source.server.port, *options, "with conflicts", sorted(conflicts), result.output)
        if (conflicts or lost) and not replaces:
            assert result.exit_code == 1
            assert ("would undo" if conflicts else "the last copy") in result.output
            assert sum(map(int, re.findall(r"(?:in|and|of) (\d+) (?:key|function)", result.stderr))) == len(
                conflicts or lost
            )
            assert data_of(self.target) == there
            assert files_in(source.folder) == files
            source.left, source.released, source.caught_up = before.left, before.released, before.caught_up
            return
        assert result.exit_code == 0
        others = {name: value for name, value in there.items() if name not in source.left}
        assert data_of(self.target) == others | wanted
        ask(source.server, "CLIENT", "UNPAUSE")
        released = source.released & there.keys() - (wanted.keys() if replaces else set())
        source.left = {} if cuts_over else {name: value for name, value in wanted.items() if name not in released}
        source.released = released | wanted.keys() if cuts_over else released
        source.caught_up = bool(source.released) or not cuts_over
        source.ids = set() if cuts_over else source.ids
        source.ids |= ids_of(source.server)


@pytest.mark.parametrize("runs", [15, pytest.param(200, marks=pytest.mark.long)])
def test_an_import_stops_exactly_when_it_would_undo_a_write(runs: int, tmp_path: Path, seed: int) -> None:
    print("seed", seed)
    dice = Random(f"{seed}/{runs}")
    options = {"save": "", "repl_diskless_sync_delay": 0, "repl_backlog_size": BACKLOG}
    with Node(**options) as one, Node(**options) as other, Node(save="") as target:
        history = History([Source(one, tmp_path / "one"), Source(other, tmp_path / "other")], target, dice)
        for kind in TYPES:
            history.write([one], (0, f"{kind}:{one.port}"))
        for _ in range(runs):
            (source,) = dice.choices(history.sources, (2, 1))
            history.change(source)
            history.run(source)
