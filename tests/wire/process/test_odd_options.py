"""Whatever options and users are set, a node starts from the file that CONFIG REWRITE writes."""

from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path

import pytest

from shardkv.config import conffile
from shardkv.engine.modules.tables import load_config
from shardkv.errors import ReplyError
from tests.faults.boundaries.cases import NUMBERS, TEXTS
from tests.support.processes import Node

LATIN_1 = "caf\xe9".encode("latin-1")
STACK = """
loadmodule /opt/redis-stack/lib/rediscompat.so
loadmodule /opt/redis-stack/lib/redisearch.so MAXSEARCHRESULTS -1 NOGC GC_POLICY fork TIMEOUT 70
loadmodule /opt/redis-stack/lib/redistimeseries.so RETENTION_POLICY 60000 DUPLICATE_POLICY LAST
loadmodule ./modules/redisjson/rejson.so
loadmodule redisbloom.so ERROR_RATE 0.001 CF_MAX_EXPANSIONS 9
loadmodule /opt/redis-stack/lib/redisgears.so v8-plugin-path libredisgears_v8_plugin.so
search-_numeric-compress yes
search-_max-foreground-timeout-limit 60000
search-threads 4
"""


def test_every_accepted_value_is_read_back_from_the_rewritten_file() -> None:
    config = load_config()
    config.assign(type(config).enable_protected_configs, "yes")
    defaults, empty = config.snapshot(), load_config()
    values = [*NUMBERS, *TEXTS[:-1], LATIN_1, b"#", b"1 " + b"9" * 5000, b"normal 0 0 " + b"9" * 5000, b"a\nport 1"]
    for name, option in config.options.items():
        for value in values:
            config.restore(defaults)
            try:
                config.set([(name.encode(), value)])
            except ReplyError:
                continue
            lines = option.kind.lines(name, chosen := getattr(config, option.attribute), option.default)
            empty.restore(defaults)
            empty.load(conffile.read("\n".join(line for line, _ in lines), "file", lambda path: ()))
            assert not lines or empty.shown(option) == config.shown(option), (name, value)
            empty.load(conffile.read("\n".join(option.kind.overriding_lines(name, chosen)), "file", lambda path: ()))
            assert empty.shown(option) == config.shown(option), (name, value)


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    """A node whose file loads Redis Stack's modules."""
    (tmp_path / "node.conf").write_text(STACK)
    (tmp_path / "more.conf").write_text("hz 17")
    made = Node(save="", include=str(tmp_path / "more.conf"))
    made.program = (*Node.program, str(tmp_path / "node.conf"))
    with made:
        yield made


@pytest.mark.wire
def test_a_node_starts_again_with_odd_options_users_and_modules(node: Node) -> None:
    expected = {
        b"search-max-search-results": b"2147483648",
        b"search-no-gc": b"yes",
        b"search-timeout": b"70",
        b"ts-retention-policy": b"60000",
        b"ts-duplicate-policy": b"last",
        b"bf-error-rate": b"0.001",
        b"cf-max-expansions": b"9",
        b"hz": b"17",
        b"proc-title-template": LATIN_1 + b" {port}",
    }
    for remark in ("redisgears.so is not loaded", "GC_POLICY has no effect", "search-threads is accepted without"):
        assert remark in node.log
    with node.client() as client:
        client.must("CONFIG", "SET", "proc-title-template", expected[b"proc-title-template"])
        for name in ("availability-zone", "bind", "bind-source-addr", "cluster-announce-ip"):
            assert client("CONFIG", "SET", name, "a\0b").text.startswith("ERR CONFIG SET failed")
        client.must("ACL", "SETUSER", 'o"dd', "on", "~it's", '(~"a" +get)')
        users = client("ACL", "LIST")
        client.must("CONFIG", "REWRITE")
    with node.restart().client(resp3=False) as client:
        found = client("CONFIG", "GET", *expected)
        assert dict(zip(found[::2], found[1::2], strict=True)) == expected
        assert client("ACL", "LIST") == users
        client.must("CONFIG", "SET", "bind", "")
        assert client("CONFIG", "REWRITE").text.endswith("it would listen nowhere")
    assert "Traceback" not in node.log


#: The directives of the Helm charts bitnami/redis and redis-ha that redis.conf does not have switched on.
HELM = {
    "common.conf": 'appendonly yes\nsave ""\naclfile users.acl\n',
    "replica.conf": 'rename-command FLUSHDB ""\nrename-command FLUSHALL ""\nmin-replicas-to-write 1\n'
    "slaveof 127.0.0.1 1\nslave-announce-ip cache-1.cache-headless.svc\nslave-announce-port 6379\n",
    "users.acl": f"user default on #{sha256(b'secret').hexdigest()} ~* &* +@all\n",
}


@pytest.mark.wire
def test_the_files_of_helm_charts_start_a_node(tmp_path: Path) -> None:
    for name, text in HELM.items():
        (tmp_path / name).write_text(text)
    includes = ("common.conf", "--include", "replica.conf")
    with Node(dir=str(tmp_path), requirepass="secret", include=includes) as node, node.client() as client:
        client.must("AUTH", "secret")
        assert client.must("ROLE")[0] == b"slave"
        assert client.raw("FLUSHALL").startswith(b"-ERR unknown command")
