"""What earlier releases have left on disk is opened by today's node, whole."""

import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from shardkv.cluster.topology import nodesconf
from shardkv.cluster.topology.nodes import bitmap_of_range
from tests.released.content import READS
from tests.released.module_content import MODULE_READS, MODULE_WRITES
from tests.released.rdb17_content import RDB17_READS
from tests.released.routing import answered_by
from tests.support.ports import free_port
from tests.support.processes import Node, Server, wait_for

pytestmark = pytest.mark.wire

DATA = Path(__file__).parent / "data"

#: What must be read from the data of each release.
CONTENTS = {"first": READS, "third": READS + MODULE_READS, "tenth": READS + MODULE_READS + RDB17_READS}

Open = Callable[..., Node]


@pytest.fixture(params=CONTENTS)
def release(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def open_folder(release: str, tmp_path: Path) -> Iterator[Open]:
    """Starts a node on a copy of a data folder; it finds no fault with anything there."""
    with ExitStack() as stack:

        def start(name: str, prepare: Callable[[Path], None] | None = None, **options: str | int) -> Node:
            folder = shutil.copytree(DATA / release / name, tmp_path / name)
            if prepare is not None:
                prepare(folder)
            node = stack.enter_context(Node(dir=str(folder), **options))
            complaints = [line for line in node.log.splitlines() if " # " in line and "cluster bus" not in line]
            assert complaints == []
            return node

        yield start


def holds_everything(release: str, *nodes: Server) -> None:
    """Every key is there, with its value, its expiry time and what else belongs to it."""
    found = {words: answered_by(nodes, words) for words, _ in CONTENTS[release]}
    assert found == dict(CONTENTS[release])


@pytest.mark.parametrize(("kind", "options"), [("snapshot", {}), ("log", {"appendonly": "yes"})])
def test_a_node_finds_every_key_of_the_released_version(
    release: str, open_folder: Open, kind: str, options: dict[str, str]
) -> None:
    node = open_folder(kind, save="", **options)
    holds_everything(release, node)
    with node.client() as client:
        keys = {words[1] for words, _ in READS if words[0] != "FCALL"} - {"gone"}
        if release == "tenth":
            keys |= {"guests", "blessed", "sparse", "narrow"}
        if release != "first":
            keys |= {words[1] for words in MODULE_WRITES if not words[0].startswith("FT.")}
        assert client("DBSIZE") == len(keys)
        client.must("SELECT", 9)
        assert client("GET", "elsewhere") == b"yes"


#: How nodes.conf records that the first node has offered its slots to the second, without and with a number.
OFFERS = ["offeredSlots {id}:0-5460", "offers 7/{id}/{shard}/0-5460"]


@pytest.mark.parametrize("offer", ["", *(pytest.param(each, marks=pytest.mark.extended) for each in OFFERS)])
def test_three_nodes_of_a_cluster_find_each_other_and_every_key(release: str, open_folder: Open, offer: str) -> None:
    """After a stop in the middle of a handover, the source serves the slots again that the target has not taken."""
    names = sorted(folder.name for folder in (DATA / release / "cluster").iterdir())
    target = nodesconf.load((DATA / release / "cluster" / names[1] / "nodes.conf").read_text()).me
    ports = {name: (free_port(), free_port()) for name in names}

    def elsewhere(folder: Path) -> None:
        """The ports of then may be taken."""
        text = (folder / "nodes.conf").read_text()
        for name, (port, bus) in ports.items():
            text = text.replace(f":{name}@{int(name) + 10_000}", f":{port}@{bus}")
        if offer and folder.name == names[0]:
            assert nodesconf.load(text).me.slots == bitmap_of_range(0, 5460)
            text = f"{text.rstrip()} {offer.format(id=target.id, shard=target.shard_id)}\n"
        (folder / "nodes.conf").write_text(text)

    nodes = [
        open_folder(f"cluster/{name}", elsewhere, port=port, cluster_port=bus, cluster_enabled="yes")
        for name, (port, bus) in ports.items()
    ]
    wait_for(lambda: all(b"cluster_state:ok" in answered_by([node], ("CLUSTER", "INFO")) for node in nodes), 30)
    holds_everything(release, *nodes)


def test_options_and_users_are_those_that_were_written(release: str, tmp_path: Path) -> None:
    folder = shutil.copytree(DATA / release / "settings", tmp_path / "settings")
    node = Node(dir=str(folder))
    node.program = (*node.program, str(folder / "redis.conf"))
    with node, node.client() as client:
        expected = {
            "maxclients": b"200",
            "save": b"60 5 10 100",
            "maxmemory": b"104857600",
            "maxmemory-policy": b"allkeys-lru",
            "notify-keyspace-events": b"AKE",
        }
        assert {name: client.must("CONFIG", "GET", name) for name in expected} == {
            name: [name.encode(), value] for name, value in expected.items()
        }
        assert b"pubsub 1048576 524288 30" in client.must("CONFIG", "GET", "client-output-buffer-limit")[1]
        assert client("ACL", "DRYRUN", "ada", "SET", "ada:1", "x") == "OK"
        assert client("ACL", "DRYRUN", "ada", "GET", "all:1") == "OK"
        assert client("ACL", "DRYRUN", "ada", "SET", "all:1", "x") != "OK"
        assert client("ACL", "DRYRUN", "ada", "FLUSHALL") != "OK"
        assert client("AUTH", "ada", "lovelace") == "OK"
