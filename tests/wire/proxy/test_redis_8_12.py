"""The commands and data of Redis 8.12 on three shards that act as one server, and in the in-process client."""

import pytest

import shardkv
from tests.support.engine_client import EngineClient, decode
from tests.support.forks import run_admin
from tests.support.lines import ask, requests_in
from tests.support.processes import Node, wait_for
from tests.support.wire import Client

pytestmark = pytest.mark.wire

FAR = 4_000_000_000_000
#: The keys a, b and c are on different shards.
STORY = f"""
    SADDEX a PXAT {FAR} MEMBERS 2 x y; SADD b y; SMOVE a c x; SMOVE b a y; SPEXPIRETIME c MEMBERS 1 x;
    STTL a MEMBERS 1 y; SPTTL a MEMBERS 1 y; BLESS SET c NO-EVICT; SUNIONSTORE b a c; SEXPIRETIME b MEMBERS 2 x y;
    RENAME c a; BLESS GET a; SINTERSTORE a a b; BLESS GET a; RENAME b a; BLESS GET a; SEXPIRE a 99 MEMBERS 1 x;
    SPEXPIRE a 99000 MEMBERS 1 x; SPERSIST a MEMBERS 1 x; SEXPIREAT a 1 MEMBERS 1 x; SPEXPIREAT a {FAR} MEMBERS 1 y;
    ZADD b 1 x 2 y 3 z; ZMOVE b c MIN; BLESS SET c NO-EVICT; ZMOVEMEMBER b c MEMBERS 1 y; BZMOVE b c MAX 1 COUNT 2;
    BLESS SCAN 0 NO-EVICT; BLESS CLEAR c NO-EVICT; RESTORE b 0 <bitmap>; BITOP NOT c b; TYPE c; BITRANGEINTARRAY c 0 -1
"""


@pytest.fixture(scope="module", params=["quorum", pytest.param("local", marks=pytest.mark.long)])
def cluster(request):
    options = {"durability": request.param, "cluster_node_timeout": 30_000}
    with shardkv.Cluster(shards=3, replicas=1, endpoint=True, **options) as running:
        yield running


def connect(cluster):
    return Client(cluster.nodes[0].host, int(cluster.nodes[0].config["endpoint-port"]), timeout=30)


def address(node):
    return f"{node.host}:{node.port}"


@pytest.fixture
def client(cluster):
    with connect(cluster) as connected:
        connected.must("FLUSHALL")
        yield connected
    done = run_admin("check", address(cluster.nodes[0]), "--data")
    assert done.returncode == 0, done.stdout


def test_the_in_process_client_has_every_command():
    client = shardkv.client(decode_responses=True)
    client.response_callbacks.clear()
    replies = ask(client.execute_command, STORY)
    assert replies[:20] + replies[-6:] == (wanted := ask(EngineClient(), STORY))[:20] + wanted[-6:]


@pytest.mark.extended
@pytest.mark.parametrize("frame", ["{}", "SELECT 2; MULTI; {}; EXEC"])
def test_keys_of_different_shards_answer_as_on_one_server(client, frame):
    model = EngineClient()
    for words in requests_in(frame.format(STORY)):
        assert client(*words) == decode(model.raw(*words)), words


@pytest.mark.extended
def test_bzmove_waits_on_any_shard(cluster, client):
    for source, destination in ("a", "{a}2"), ("b", "{b}2"), ("a", "c"):
        assert client.raw("BZMOVE", source, destination, "MIN", 0.01, "COUNT", 999) == b"*-1\r\n"
        with connect(cluster) as waiting:
            waiting.send("BZMOVE", source, destination, "MIN", 99, "COUNT", 2)
            wait_for(lambda: b"blocked_clients:0" not in client.must("INFO", "clients"), 30)
            client.must("ZADD", source, 1, "x", 2, "y")
            assert decode(waiting.read_raw()) == [[b"x", b"1"], [b"y", b"2"]]


@pytest.mark.extended
def test_bless_scan_covers_all_shards(client):
    for key in range(50):
        ask(client.must, f"SET {key} 1; BLESS SET {key} NO-EVICT")
    cursor, found = 0, []
    while cursor != b"0":
        cursor, page = client.must("BLESS", "SCAN", cursor, "NO-EVICT", "COUNT", 7)
        found += page
    assert sorted(map(int, found)) == list(range(50))


@pytest.mark.extended
@pytest.mark.parametrize("is_live", [True, False])
def test_an_import_brings_the_new_data(cluster, client, is_live, tmp_path):
    reads = "SPEXPIRETIME a MEMBERS 1 x; DUMP b; DUMP c; BLESS GET a; BLESS GET b"
    with Node(save="", repl_diskless_sync_delay=0) as source, source.client() as old:
        ask(old.must, f"SADDEX a PXAT {FAR} MEMBERS 1 x; RESTORE b 0 <bitmap>; CMS.INITBYDIM c 2 2 CELL_SIZE 1")
        old.must("BLESS", "SET", "a", "NO-EVICT")
        wanted, target = ask(old.must, reads), address(cluster.nodes[0])
        live = [f"redis://{address(source)}", "--to", target, "--wait", "--position", str(tmp_path / "position")]
        done = run_admin("import", *(live if is_live else [target, "--from", address(source)]), "--yes")
    assert done.returncode == 0, done.stderr
    assert ask(client.must, reads) == wanted


@pytest.mark.long
@pytest.mark.parametrize("durability", ["quorum", "local"])
def test_the_new_data_survive_a_move_crashes_and_a_restart_of_all_nodes(durability):
    reads = "SPEXPIRETIME a MEMBERS 2 x y; DUMP b; DUMP c; BLESS GET a; BLESS GET b"

    def read_equal_copies():
        cluster.wait_until_ok()
        wait_for(lambda: run_admin("check", address(cluster.nodes[0]), "--data").returncode == 0, 60)
        with connect(cluster) as client:
            return ask(client.must, reads)

    options = {"durability": durability, "appendonly": True, "cluster_node_timeout": 3000}
    with shardkv.Cluster(shards=3, replicas=2, endpoint=True, **options) as cluster:
        with connect(cluster) as client:
            ask(client.must, f"SADDEX a PXAT {FAR} MEMBERS 1 x; SADD a y; BLESS SET a NO-EVICT; RESTORE b 0 <bitmap>")
            ask(client.must, "SETBIT b 99 1; CMS.INITBYDIM c 2 2 CELL_SIZE 1; CMS.INCRBY c x 3")
        wanted = read_equal_copies()
        for key, neighbour in ("a", "f"), ("b", "g"), ("c", "e"):
            cluster.reshard(key, cluster.primary_of(neighbour))
            assert read_equal_copies() == wanted
            killed = cluster.kill_primary_of(key)
            cluster.wait_until_ok()
            cluster.restart(killed)
            assert read_equal_copies() == wanted
        for step in cluster.kill, cluster.restart:
            for node in cluster.nodes:
                step(node)
        assert read_equal_copies() == wanted
