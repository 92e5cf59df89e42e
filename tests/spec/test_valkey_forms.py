"""The ACL files, options and writes of Valkey 9.2, as its documentation describes them."""

import pytest

from shardkv.config import ConfigFault, conffile
from shardkv.engine.modules.tables import load_config
from shardkv.errors import ReplyError
from shardkv.persist.rdb.payload import sealed
from tests.support.engine_client import EngineClient, refused

USERS = """user app on nopass alldbs role=reader,logger
user former on nopass role=reader resetroles
role reader ~app:* alldbs +@read -@pathhash
role logger (~log +set)
"""


def configured(text: str) -> EngineClient:
    config = load_config()
    config.load(conffile.read(text, "valkey.conf", lambda path: ()))
    return EngineClient(config=config)


@pytest.mark.parametrize("in_acl_file", [True, False])
def test_a_user_may_do_what_one_of_its_roles_allows(in_acl_file: bool) -> None:
    kv = configured("aclfile users.acl" if in_acl_file else USERS)
    if in_acl_file:
        kv.world.users_file = USERS.replace("\n", "\r\n")
        kv("ACL", "LOAD")
    requests = ["app GET app:1", "app SET log 1", "app SET app:1 1", "app GET log", "former GET app:1"]
    assert [line for line in requests if kv("ACL", "DRYRUN", *line.split()) == "OK"] == requests[:2]


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("user a on db=0,1 +@all", "'db=0,1' cannot be enforced"),
        ("user a on (resetdbs +@all)", "'resetdbs' cannot be enforced"),
        ("role r db=1\nuser a role=r", "role 'r': The rule 'db=1'"),
        ("role r +get\nuser a role=R", "role 'R' is not defined"),
        ("role r +phget", "phget"),
        ("role r nopass", "role 'r': Syntax error"),
        ("role r\nrole r", "defined twice"),
    ],
)
def test_a_rule_that_cannot_be_enforced_is_refused_by_name(text: str, named: str) -> None:
    kv = configured("aclfile users.acl")
    kv.world.users_file = text
    with pytest.raises(ReplyError, match=named):
        kv("ACL", "LOAD")
    assert kv("ACL", "USERS") == ["default"]


def test_new_options_are_accepted_and_those_without_effect_say_so() -> None:
    kv = configured("rdbcompression zstd\nrepl-compression lz4\npriority-subnets 10.0.0.0/8 ::1/128")
    assert kv("CONFIG", "GET", "rdbcompression") == ["rdbcompression", "yes"]
    assert [option.name for option in kv.engine.config.idle()] == ["repl-compression", "priority-subnets"]


def test_move_replace_overwrites_and_is_replicated_without_the_option(kv: EngineClient) -> None:
    kv.pipeline(["SET", "k", "old", "EX", 9], ["SELECT", 1], ["SET", "k", "new"])
    sent = kv.propagated()
    assert [kv("MOVE", "k", 0), kv("MOVE", "k", 0, "replace"), kv("EXISTS", "k")] == [0, 1, 0]
    assert sent[1:-1] == [[b"DEL", b"k"], [b"MOVE", b"k", b"0"]]
    assert [kv("SELECT", 0), kv("GET", "k"), kv("TTL", "k")] == ["OK", "new", -1]


def test_a_payload_of_version_81_is_restored_unless_it_is_a_path_hash(kv: EngineClient) -> None:
    sent = kv.propagated()
    kv("RESTORE", "k", 0, sealed(b"\0\1x", 81))
    with refused("ERR Bad data format: the key 'k' is a path hash of Valkey, which shardkv does not have"):
        kv("RESTORE", "k", 0, sealed(b"\x17\1\1p\1\1f\1v", 81), "REPLACE")
    assert kv("GET", "k") == "x"
    assert sent == [[b"RESTORE", b"k", b"0", sealed(b"\0\1x")]]


def test_an_acl_file_may_have_comments() -> None:
    kv = configured("aclfile users.acl")
    kv.world.users_file = "# the shop\r\nuser app on nopass\r\n \t#user former on\r\n#"
    kv("ACL", "LOAD")
    assert kv("ACL", "USERS") == ["app", "default"]


def test_options_of_redis_8_12_are_accepted_unless_they_ask_for_a_protection() -> None:
    kv = configured(
        'cluster-bus-port-protected-mode no\ntls-expected-peer-name ""\n'
        "repl-compression 3\nrepl-compression-max-latency 50"
    )
    assert [option.name for option in kv.engine.config.idle()] == ["repl-compression", "repl-compression-max-latency"]
    for line in ("cluster-bus-port-protected-mode yes", "tls-expected-peer-name nodes", "repl-compression fast"):
        with pytest.raises(ConfigFault, match=line):
            configured(line)
