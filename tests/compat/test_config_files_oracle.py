"""The options of Redis 8.8 and Valkey 9.1 are accepted, and the files that these servers write start a node."""

from pathlib import Path

import pytest

from shardkv.config.conffile import words_of
from shardkv.config.quoting import quote
from shardkv.engine.modules.tables import load_config
from shardkv.utf8 import to_text
from tests.support.oracle import SETTINGS, Redis88, Valkey
from tests.support.processes import Node, Server

pytestmark = [pytest.mark.extended, pytest.mark.parametrize("kind", [Redis88, Valkey])]


def test_every_option_is_known_and_takes_the_value_that_it_has_there(kind: type[Server]) -> None:
    with kind(**SETTINGS) as server, server.client() as client:
        words = list(map(to_text, client.must("CONFIG", "GET", "*", "lua-enable-deprecated-api")))
    options = dict(zip(words[::2], words[1::2], strict=True))
    assert len(options) > 200
    del options["replicaof"], options["slaveof"]  # These have no form for "none".
    config = load_config()
    config.load(words_of(f"{name} {quote(value)}", "redis.conf", 1) for name, value in options.items())
    assert config.port == int(options["port"])


@pytest.mark.parametrize("has_acl_file", [False, True])
def test_a_node_starts_with_the_files_that_were_written_there(
    kind: type[Server], has_acl_file: bool, tmp_path: Path
) -> None:
    class Configured(kind):
        @property
        def command_line(self) -> list[str]:
            program, *options = super().command_line
            return [program, str(conf), *options]

    conf, users = tmp_path / "redis.conf", tmp_path / "users.acl"
    conf.write_text(f"aclfile {users}\n" * has_acl_file)
    users.touch()
    with (
        Configured(dir=str(tmp_path), **{**SETTINGS, "enable_debug_command": "yes"}) as server,
        server.client() as client,
    ):
        client.must("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@read", "(~log +set)")
        client.must("DEBUG", "CONFIG-REWRITE-FORCE-ALL")  # This also writes the options that CONFIG GET hides.
        if has_acl_file:
            client.must("ACL", "SAVE")
    with Node(include=str(conf)) as node, node.client() as client:
        client.must("AUTH", "app", "secret")
        assert [client("GET", "app:1"), client("SET", "log", 1)] == [None, "OK"]
        assert client("SET", "app:1", 1).text.startswith("NOPERM")
