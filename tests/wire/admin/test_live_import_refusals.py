"""A live import's requirements and refusals. A refusal changes nothing."""

import json
import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
import trio
from click.testing import CliRunner
from shardkv_cli.admin import main
from shardkv_cli.live.shard_importer import ShardImporter

from tests.support.backup_clusters import lone_cluster
from tests.support.certificates import Authority
from tests.support.oracle import Redis, RedisOfWheel, Valkey
from tests.support.ports import free_port
from tests.support.processes import Node, Server
from tests.wire.admin.refused_imports import bring

pytestmark = [pytest.mark.wire, pytest.mark.extended]

#: What the manual of 0.8.0 gave the source's user.
RIGHTS = (
    "~* +ping +psync +replconf +info +select +scan +dump +pexpiretime +multi +exec +client|pause "
    "+client|unpause +pubsub|channels +cluster|nodes +cluster|info"
)


@pytest.fixture(scope="module")
def old() -> Iterator[Server]:
    with RedisOfWheel(save="", repl_diskless_sync_delay=0) as server:
        yield server


@pytest.fixture(scope="module")
def new() -> Iterator[Server]:
    with Node(save="") as server:
        yield server


@pytest.fixture(autouse=True)
def _fresh(old: Server, new: Server) -> None:
    for server in (old, new):
        with server.client() as client:
            client("CLIENT", "UNPAUSE")
            client.must("FLUSHALL")
            client.must("FUNCTION", "FLUSH")


def put(server: Server, *names: str) -> None:
    with server.client() as client:
        for name in names:
            client.must("SET", name, f"of {server.port}")


def has(server: Server, name: str) -> str | None:
    with server.client() as client:
        value = client.must("GET", name)
    return None if value is None else value.decode()


def test_keys_that_are_there_are_kept_unless_they_may_be_replaced(old: Server, new: Server, tmp_path: Path) -> None:
    put(old, "both", "old")
    put(new, "both", "new", "later")
    refused = bring(old, new, tmp_path, "--yes")
    assert refused.exit_code == 1
    assert "on the target, in 1 key(s): 'both'." in refused.output
    assert (has(new, "both"), has(new, "old")) == (f"of {new.port}", None)
    done = bring(old, new, tmp_path, "--yes", "--replace", "--wait")
    assert done.exit_code == 0, done.output
    assert has(new, "both") == has(new, "old") == f"of {old.port}"
    assert has(new, "new") == f"of {new.port}"
    # The flag holds for one run.
    with old.client() as client:
        client.must("APPEND", "later", "anew")
    assert "'later'" in bring(old, new, tmp_path, "--yes", "--hold", "2").output
    assert has(new, "later") == f"of {new.port}"
    assert bring(old, new, tmp_path, "--yes", "--hold", "2", "--replace").exit_code == 0
    assert has(new, "later") == "anew"


def test_a_source_that_is_emptied_leaves_nothing_at_the_target(old: Server, new: Server, tmp_path: Path) -> None:
    put(old, "a", "b")
    assert bring(old, new, tmp_path, "--yes", "--wait").exit_code == 0
    with old.client() as client:
        client.must("FLUSHALL")
        client.must("INCR", "a")
    assert bring(old, new, tmp_path, "--yes", "--hold", "2").exit_code == 0
    assert (has(new, "a"), has(new, "b")) == ("1", None)


def test_without_a_yes_and_with_dry_run_nothing_is_copied(old: Server, new: Server, tmp_path: Path) -> None:
    put(old, "a")
    asked = bring(old, new, tmp_path)
    assert asked.exit_code == 1
    assert "Copy everything into" in asked.output
    planned = bring(old, new, tmp_path, "--dry-run", "--json")
    assert json.loads(planned.stdout) == {"command": "import", "result": "planned", "keys": 1}
    assert has(new, "a") is None
    assert not list(tmp_path.iterdir())


def test_an_interrupted_hold_is_not_a_cutover(
    old: Server, new: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A script must not switch the clients then, and their writes resume at once."""
    put(old, "a")

    async def never(carrier: ShardImporter, offset: int) -> bool:
        os.kill(os.getpid(), signal.SIGTERM)  # the writers are held by now
        await trio.sleep_forever()

    monkeypatch.setattr(ShardImporter, "has", never)
    ended = bring(old, new, tmp_path, "--yes", "--hold", "60")
    assert ended.exit_code == 1
    assert "interrupted" in ended.output
    put(old, "b")
    monkeypatch.undo()
    assert bring(old, new, tmp_path, "--yes", "--hold", "2").exit_code == 0
    assert has(new, "b") == f"of {old.port}"


def test_a_program_reads_how_it_ended(old: Server, new: Server, tmp_path: Path) -> None:
    put(old, "a", "b")
    told = json.loads(bring(old, new, tmp_path, "--yes", "--wait", "--json").stdout)
    assert told == {
        "command": "import", "result": "in step", "copied": 2, "compared": 2, "differed": 0, "lag": told["lag"]
    }  # fmt: skip


def test_a_server_is_not_copied_into_itself(old: Server, tmp_path: Path) -> None:
    put(old, "a")
    assert "are the same server" in bring(old, old, tmp_path, "--yes", "--replace").output


def test_missing_databases_are_reported_before_anything_is_written(old: Server, tmp_path: Path) -> None:
    with old.client() as client:
        client.must("SELECT", 5)
        client.must("SET", "a", 1)
    with lone_cluster(databases=1) as small:
        refused = bring(old, small, tmp_path, "--yes")
    assert refused.exit_code == 1
    assert "has keys in database 5, and" in refused.output


def test_a_user_with_few_rights_is_enough(old: Server, new: Server, tmp_path: Path) -> None:
    put(old, "a")
    with old.client() as client:
        client.must("ACL", "SETUSER", "mover", "on", ">secret", *RIGHTS.split())
        client.must("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@read", "+info")
    refused = bring(old, new, tmp_path, "--yes", "--wait", "--from-user", "reader", SHARDKV_FROM_PASSWORD="secret")
    assert refused.exit_code == 1
    assert "refuses replication for this user" in refused.output
    done = bring(old, new, tmp_path, "--yes", "--hold", "2", "--from-user", "mover", SHARDKV_FROM_PASSWORD="secret")
    assert done.exit_code == 0, done.output
    assert has(new, "a") == f"of {old.port}"
    wrong = bring(old, new, tmp_path, "--yes", "--from-user", "mover", SHARDKV_FROM_PASSWORD="guess")
    assert "WRONGPASS" in wrong.output


def test_both_sides_may_speak_tls(tmp_path: Path) -> None:
    one, other = tmp_path / "one", tmp_path / "other"
    one.mkdir()
    other.mkdir()
    first, second = Authority(one), Authority(other)
    with (
        Node(save="", requirepass="of the old", **first.options(tls_port=(port := free_port()))) as old,
        Node(save="", requirepass="of the new", **second.options(tls_port=(there := free_port()))) as new,
    ):
        with old.client() as client:
            client.must("AUTH", "of the old")
            client.must("SET", "a", 1)
        certificate, key = first.issue("client")
        words = ["import", f"rediss://127.0.0.1:{port}", "--to", f"rediss://127.0.0.1:{there}", "--yes", "--hold", "2"]
        words += ["--from-cacert", str(first.file), "--from-cert", str(certificate), "--from-key", str(key)]
        certificate, key = second.issue("client")
        words += ["--cacert", str(second.file), "--cert", str(certificate), "--key", str(key)]
        passwords = {"SHARDKV_FROM_PASSWORD": "of the old", "REDISCLI_AUTH": "of the new"}
        done = CliRunner().invoke(main, [*words, "--position", str(tmp_path / "position")], env=passwords)
        assert done.exit_code == 0, done.output
        with new.client() as client:
            client.must("AUTH", "of the new")
            assert client.must("GET", "a") == b"1"


@pytest.mark.parametrize(
    ("words", "told"),
    [
        (["127.0.0.1:7000"], "Missing option '--from'"),
        (["redis://127.0.0.1:7000", "--copy"], "--copy is for --from"),
        (["127.0.0.1:7000", "--from", "127.0.0.1:7001", "--hold", "3"], "are for a live import"),
        (["redis://127.0.0.1:1", "--to", "127.0.0.1:2"], "127.0.0.1:1 cannot be reached: connection refused"),
    ],
)
def test_a_wrong_command_line_gets_one_clear_sentence(words: list[str], told: str) -> None:
    refused = CliRunner().invoke(main, ["import", *words])
    assert told in refused.output
    assert refused.exit_code in (1, 2)
    assert "Traceback" not in refused.output


@pytest.mark.parametrize(("kind", "target"), [(Redis, Node), (Valkey, Node), (Node, Redis), (RedisOfWheel, Redis)])
def test_other_versions_are_understood(kind: type[Server], target: type[Server], tmp_path: Path) -> None:
    """A newer server's encodings are converted for an older one."""
    with kind(save="", repl_diskless_sync_delay=0) as old, target(save="") as new:
        with old.client() as client:
            client.must("HSET", "h", *[word for number in range(9) for word in (f"f{number}", number)])
            client.must("EXPIRE", "h", 1000)
        assert bring(old, new, tmp_path, "--yes", "--wait").exit_code == 0
        with old.client() as client:
            client.must("ZADD", "z", 1, "a")
            client.must("SUNIONSTORE", "s", "none")
            client.must("SADD", "one", 1, 2)
            client.must("SUNIONSTORE", "s", "one")
            client.must("XADD", "x", "1-1", "a", 1)
        done = bring(old, new, tmp_path, "--yes", "--hold", "2", "--json")
        assert done.exit_code == 0, done.output
        assert json.loads(done.stdout)["differed"] == 0
        with new.client() as client:
            assert client.must("DBSIZE") == 5
            assert client.must("SCARD", "s") == 2
            assert client.must("HLEN", "h") == 9
            assert client.must("TTL", "h") > 900
