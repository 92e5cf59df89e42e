"""``shardkv-admin import redis://...`` loses nothing under concurrent writes and failures."""

import contextlib
import json
import signal
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from random import Random

import pytest

from tests.support.mixed_writes import mixed_writes
from tests.support.oracle import RedisOfWheel
from tests.support.processes import Node, OptionValue, Server, wait_for
from tests.support.wire import Client
from tests.wire.admin.following import SETTINGS, admin, begin, bring, has_followed, lone, place, read_until

pytestmark = [pytest.mark.wire, pytest.mark.extended]

CLUSTER: dict[str, OptionValue] = SETTINGS | {"cluster_enabled": "yes", "cluster_node_timeout": 2000, "databases": 1}
HOLD = 120
#: The digest and expiry of each key in each database.
Contents = dict[tuple[int, bytes], tuple[object, int]]


def contents(servers: Sequence[Server]) -> Contents:
    """The digest of every key, and when it expires."""
    found: Contents = {}
    for server in servers:
        with server.client() as client:
            for database in range(int(str(server.options["databases"]))):
                client.must("SELECT", database)
                keys: list[bytes] = client.must("KEYS", "*")
                digests = client.pipeline([("DEBUG", "DIGEST-VALUE", key) for key in keys])
                times = client.pipeline([("PEXPIRETIME", key) for key in keys])
                for key, digest, at in zip(keys, digests, times, strict=True):
                    if at != -2:  # it has expired just now
                        found[database, key] = digest, at
    return found


def lasting(found: Contents, now: int) -> Contents:
    """Without the keys that may expire during the comparison."""
    return {name: value for name, value in found.items() if not 0 <= value[1] < now + 20_000}


def assert_same(old: Sequence[Server], new: Sequence[Server]) -> None:
    with old[0].client() as client:
        now = int(client.must("TIME")[0]) * 1000
    one, other = lasting(contents(old), now), lasting(contents(new), now)
    names = sorted(one.keys() | other.keys())
    differing = {name: (one.get(name), other.get(name)) for name in names if one.get(name) != other.get(name)}
    assert not differing, dict(list(differing.items())[:5])
    assert len(one) > 500


def fill(client: Client) -> None:
    """Initial data of every type."""
    client.pipeline([("SET", f"before:{number}", number) for number in range(2000)])
    client.must("SET", "late", 1, "EX", 10_000)
    client.must("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 'here' end)")


@contextlib.contextmanager
def cluster(kind: type[Server], count: int, replicas: int = 0) -> Iterator[list[Server]]:
    """Nodes of one kind that are a cluster."""
    with ExitStack() as running:
        nodes = [running.enter_context(kind(**CLUSTER)) for _ in range(count * (1 + replicas))]
        made = admin("create-cluster", *map(place, nodes), "--replicas", str(replicas), "--yes")
        assert made.returncode == 0, made.stderr
        yield nodes


@pytest.mark.parametrize(("old_kind", "new_kind"), [(RedisOfWheel, Node), (Node, RedisOfWheel)])
def test_an_import_under_writes_misses_nothing(
    old_kind: type[Server], new_kind: type[Server], tmp_path: Path, seed: int
) -> None:
    with lone(old_kind) as old, lone(new_kind) as new, mixed_writes([old, old], seed) as writers:
        with old.client() as client:
            fill(client)
            client.must("SELECT", 3)
            client.must("SET", "elsewhere", 1)
        done = bring(old, new, tmp_path / "position", "--hold", str(HOLD))
        print(done.stdout, done.stderr, sum(writer.latest for writer in writers))
        assert done.returncode == 0, done.stderr
        assert "Nothing is missing" in done.stdout
        assert_same([old], [new])
        with new.client() as client:
            assert client("FCALL", "f", 0) == b"here"


def test_a_server_goes_into_a_cluster(tmp_path: Path, seed: int) -> None:
    with lone(RedisOfWheel) as old, cluster(Node, 3) as new, mixed_writes([old, old], seed) as writers:
        with old.client() as client:
            fill(client)
        done = bring(old, new[1], tmp_path / "position", "--hold", str(HOLD))
        print(done.stdout, done.stderr, sum(writer.latest for writer in writers))
        assert done.returncode == 0, done.stderr
        assert_same([old], new)


def test_a_cluster_goes_into_one_with_other_slots_and_fails_over_meanwhile(tmp_path: Path, seed: int) -> None:
    """The slots of each old primary are spread over several new ones."""
    with (
        cluster(RedisOfWheel, 3, replicas=1) as old,
        cluster(Node, 4) as new,
        mixed_writes(primaries := old[:3], seed, slots=True),
    ):
        running = begin(old[1], new[0], tmp_path / "position")
        wait_for(lambda: keys_of(new), 60, "the first key")
        with replica_of(old, primaries[0]).client() as client:
            client.must("CLUSTER", "FAILOVER")
        wait_for(lambda: has_followed(tmp_path / "position"), 120, "the moment to change over")
        assert stop(running) == 0
        done = bring(old[1], new[0], tmp_path / "position", "--hold", str(HOLD))
        assert done.returncode == 0, done.stderr
        assert_same([node for node in old if is_primary(node)], new)


def test_an_import_that_is_killed_at_any_moment_resumes(tmp_path: Path, seed: int) -> None:
    """Counters and lists would show what is done twice."""
    dice = Random(seed)
    with lone(RedisOfWheel) as old, lone(Node) as new, mixed_writes([old], seed):
        with old.client() as client:
            fill(client)
        for _ in range(3):
            running = begin(old, new, tmp_path / "position")
            wait_for((tmp_path / "position").exists, 60, "the first position")
            time.sleep(dice.random() * 3)
            running.kill()
            running.communicate()
        done = bring(old, new, tmp_path / "position", "--hold", str(HOLD))
        assert done.returncode == 0, done.stderr
        assert_same([old], [new])
        assert not (tmp_path / "position").exists()


def test_a_running_import_cuts_over_on_a_signal_and_outlives_a_refusal(tmp_path: Path, seed: int) -> None:
    with (
        lone(Node) as old,
        lone(Node) as new,
        old.client() as client,
        begin(old, new, position := tmp_path / "position") as running,
    ):
        try:
            assert f"kill -USR1 {running.pid}" in read_until(running, "To switch")
            fill(client)
            with old.client() as sentinel:
                sentinel("SUBSCRIBE", "__sentinel__:hello")
                running.send_signal(signal.SIGUSR1)
                assert "stop all Sentinels" in read_until(running, "no cutover took place")
            wait_for(lambda: not client.must("PUBSUB", "CHANNELS"), 60)
            with mixed_writes([old], seed):
                running.send_signal(signal.SIGUSR1)
                assert "Nothing is missing" in running.communicate(timeout=120)[0]
                assert (running.returncode, position.exists()) == (0, False)
                assert_same([old], [new])
                client.must("CLIENT", "UNPAUSE")
        finally:
            running.kill()


def test_a_signalled_cutover_notices_what_a_client_has_deleted_on_the_target(tmp_path: Path) -> None:
    with lone(Node) as old, lone(Node) as new, old.client() as client, new.client() as other:
        client.must("MSET", "kept", 1, "deleted", 2)
        with begin(old, new, tmp_path / "position") as running:
            try:
                read_until(running, "To switch")
                other.must("DEL", "deleted")
                running.send_signal(signal.SIGUSR1)
                assert "somebody else" in running.communicate(timeout=120)[1]
                assert running.returncode == 1
            finally:
                running.kill()


def test_a_signal_before_the_target_has_caught_up_pauses_nothing(tmp_path: Path) -> None:
    with Node(save="", repl_diskless_sync_delay=600) as old, lone(Node) as new, old.client() as client:
        running = begin(old, new, tmp_path / "position")
        try:
            wait_for(lambda: b"connected_slaves:1" in client.must("INFO"), 60)
            running.send_signal(signal.SIGUSR1)
            assert "not yet in sync" in read_until(running, "SIGUSR1 is ignored")
        finally:
            assert stop(running) == 1


def test_a_new_full_sync_does_not_overwrite_a_target_that_may_be_in_use(tmp_path: Path) -> None:
    position = tmp_path / "position"
    with lone(RedisOfWheel) as old, lone(Node) as new:
        with old.client() as client:
            fill(client)
        running = begin(old, new, position)
        wait_for(lambda: has_followed(position), 60, "the moment to change over")
        old.kill()
        old.start()
        _, told = running.communicate(timeout=60)
        assert running.returncode == 1
        assert "run the import again with --replace" in told
        assert json.loads(position.read_bytes())["parts"] == []  # an old stream position is invalid in the new stream
        assert keys_of([new]) == 2001


def stop(running: subprocess.Popen[str]) -> int:
    running.send_signal(signal.SIGINT)
    print(*running.communicate(timeout=60))
    return running.returncode


def keys_of(servers: Sequence[Server]) -> int:
    total = 0
    for server in servers:
        with server.client() as client:
            total += client.must("DBSIZE")
    return total


def is_primary(server: Server) -> bool:
    with server.client() as client:
        return bool(client.must("ROLE")[0] == b"master")


def replica_of(servers: Sequence[Server], primary: Server) -> Server:
    """The one that follows a primary."""
    for server in servers:
        with server.client() as client:
            role = client.must("ROLE")
        if role[0] == b"slave" and role[2] == primary.port:
            return server
    raise AssertionError(f"nobody follows {primary.port}")


def test_what_a_dead_node_of_the_target_had_confirmed_is_brought_again(tmp_path: Path, seed: int) -> None:
    """Its replica may lack it: all is compared once more."""
    with lone(RedisOfWheel) as old, cluster(Node, 3, replicas=1) as new, mixed_writes([old], seed):
        with old.client() as client:
            fill(client)
        running = begin(old, new[1], tmp_path / "position")
        wait_for(lambda: has_followed(tmp_path / "position"), 120, "the moment to change over")
        new[0].kill()
        wait_for(lambda: sum(map(is_primary, new[1:])) == 3, 60, "a successor")
        new[0].start()
        wait_for(lambda: admin("check", place(new[1])).returncode == 0, 60, "a sound cluster")
        assert stop(running) in (0, 1)  # perhaps it is not in sync again yet
        done = bring(old, new[1], tmp_path / "position", "--hold", str(HOLD))
        assert done.returncode == 0, done.stderr
        assert_same([old], [node for node in new if is_primary(node)])
