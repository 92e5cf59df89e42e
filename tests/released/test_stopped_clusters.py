"""A cluster of any release is stopped, and starts on this version with all its keys, users and options."""

import pytest

from tests.released.content import READS, WRITES
from tests.released.module_content import MODULE_READS, MODULE_WRITES
from tests.released.released import EACH_RELEASE, V0_1_THIRD, is_since
from tests.released.routing import answered_by
from tests.support.any_cluster import any_cluster, ask, place
from tests.support.forks import run_admin
from tests.support.processes import Node, wait_for

pytestmark = pytest.mark.wire


def with_files(release):
    """The release's nodes, each with a configuration file and an ACL file in its folder."""

    class Configured(release):
        @property
        def command_line(self):
            for name, text in (("redis.conf", "aclfile users.acl\n"), ("users.acl", "")):
                if not (self.folder / name).exists():
                    (self.folder / name).write_text(text)
            words, count = super().command_line, len(self.program)
            return [*words[:count], str(self.folder / "redis.conf"), *words[count:]]

    return Configured


@EACH_RELEASE
def test_all_nodes_are_stopped_and_started_as_this_version(release):
    has_modules = is_since(V0_1_THIRD, release)
    reads = dict(READS + MODULE_READS * has_modules)
    with any_cluster(with_files(release), 2, 1, appendonly="yes") as cluster:
        for words in WRITES + MODULE_WRITES * has_modules:
            if words[0] == "FUNCTION":
                cluster.write([words])
            else:
                answered_by(cluster.primaries, words)
        cluster.move(0, atomic=False)
        for node in cluster.nodes:
            ask(node, "CONFIG", "SET", "maxmemory", "100mb")
            ask(node, "CONFIG", "REWRITE")
            ask(node, "ACL", "SETUSER", "ada", "on", ">lovelace", "~ada:*", "+@all")
            ask(node, "ACL", "SAVE")
        wait_for(lambda: answered_by(cluster.primaries, ("PTTL", "gone")) < 0, what="the key expires")
        for node in cluster.nodes:
            assert node.terminate(60) == 0
        for node in cluster.nodes:
            node.program = Node.program
            node.start()
        wait_for(lambda: run_admin("check", place(cluster.nodes[0]), "--data").returncode == 0, 90)
        assert {words: answered_by(cluster.primaries, words) for words in reads} == reads
        for node in cluster.nodes:
            with node.client() as client:
                assert client("CONFIG", "GET", "maxmemory") == [b"maxmemory", b"104857600"]
                assert client("AUTH", "ada", "lovelace") == "OK"
                assert client("GET", "other").code == "NOPERM"
