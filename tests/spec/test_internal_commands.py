"""Internal commands are for nodes, and never allow what a user is denied under the public name."""

from shlex import split

import pytest

from shardkv.config import Config
from shardkv.errors import ReplyError
from tests.support.engine_client import EngineClient

#: Each request with the command that it stands for.
REQUESTS = {
    "_FT.CONFIG GET TIMEOUT": "ft.config",
    "_FT.DEBUG DUMP_TAGIDX people name": "ft.debug",
    "_FT.TAGVALS people name": "ft.tagvals",
    "_FT.INFO people": "ft.info",
    "_TS.MGET 2 FILTER room=hall": "ts.mget",
    "_FT.DEFINE FT.DROPINDEX people DD": "ft.dropindex",
    "_FT.DEFINE FT._DROPINDEXIFX people DD": "ft.dropindex",
    "_FT.DEFINITIONS": "ft.info",
    "FT._DROPINDEXIFX people DD": "ft.dropindex",
    "FT._CREATEIFNX other SCHEMA t TEXT": "ft.create",
}


def logged_in(rules, *, as_node, masteruser=""):
    admin = EngineClient()
    admin("CONFIG", "SET", "masteruser", masteruser)
    admin(*split("FT.CREATE people SCHEMA name TAG"))
    admin("ACL", "SETUSER", "app", "on", "nopass", "~*", *rules.split())
    client = admin.other()
    client("AUTH", "app", "any")
    if as_node:
        client("CLIENT", "CAPA", "cluster")
    return client


def is_denied(client, line):
    reply = client.raw(*line.split())
    assert reply.startswith(b"-NOPERM") or not reply.startswith(b"-")
    return reply.startswith(b"-")


@pytest.mark.parametrize(("line", "public"), REQUESTS.items())
def test_a_denied_command_is_denied_under_its_internal_name(line, public):
    assert is_denied(logged_in(f"+@all -{public}", as_node=True), line)
    assert not is_denied(logged_in("+@all -flushall", as_node=True), line)


def test_a_restricted_client_runs_no_command_with_an_underscore():
    client = logged_in("+@all -flushall", as_node=False)
    hidden = [command for command in client.engine.commands.names.table.values() if command.name.startswith("_")]
    assert len(hidden) > 20
    for command in hidden:
        assert is_denied(client, command.name + " x" * (command.fewest - 1))


def test_only_a_user_that_nodes_log_in_as_can_pause_migrations():
    line, rules = "_SHARDPAUSE me 1", "+@all -@admin -@dangerous"
    assert is_denied(logged_in(rules, as_node=True), line)
    assert not is_denied(logged_in(rules, as_node=True, masteruser="app"), line)
    assert not is_denied(logged_in("+_shardpause", as_node=False), line)


def test_a_disabled_command_has_no_internal_form():
    config = Config()
    config.assign(Config.rename_command, (("FT.CONFIG", ""),))
    with pytest.raises(ReplyError, match="unknown command"):
        EngineClient(config=config)("_FT.CONFIG", "GET", "*")
