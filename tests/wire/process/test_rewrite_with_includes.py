"""After CONFIG REWRITE, a start gives the node what it had, whatever the included files say."""

import pytest

from tests.support.processes import FileNode
from tests.support.replication import replication

pytestmark = pytest.mark.wire

MANAGED = 'user shop on >sesame ~* +@all\nreplicaof 127.0.0.1 1\nsave 60 1\nmaxmemory 1gb\nmasterauth "old"\nhz 20\n'


@pytest.fixture
def node(tmp_path):
    (tmp_path / "managed.conf").write_text(MANAGED)
    (tmp_path / "node.conf").write_text("hz 30\ninclude managed.conf\n")
    with FileNode(dir=str(tmp_path)) as node:
        yield node


def test_the_next_start_has_the_role_the_options_and_the_users(node):
    with node.client() as client:
        client.must("REPLICAOF", "NO", "ONE")
        client.must("CONFIG", "SET", "maxmemory", 0, "masterauth", "", "hz", 40)
        client.must("ACL", "SETUSER", "audit", "on")
        client.must("CONFIG", "REWRITE")
        text, before = (node.folder / "node.conf").read_text(), (client("CONFIG", "GET", "*"), client("ACL", "LIST"))
        client.must("CONFIG", "REWRITE")
        assert set((node.folder / "node.conf").read_text().split("\n")) == set(text.split("\n"))
    node.terminate()
    with node.start().client() as client:
        assert (client("CONFIG", "GET", "*"), client("ACL", "LIST")) == before
        assert replication(client)["role"] == "master"


@pytest.mark.parametrize("change", [("SETUSER", "shop", "off"), ("DELUSER", "shop")])
def test_a_changed_user_of_an_included_file_is_refused_by_name(node, change):
    with node.client() as client:
        client.must("ACL", *change)
        assert "an included file defines the user 'shop'" in client("CONFIG", "REWRITE").text
    assert (node.folder / "node.conf").read_text() == "hz 30\ninclude managed.conf\n"


def test_a_faulty_included_file_is_named(node):
    (node.folder / "managed.conf").write_text("hz often\n")
    with node.client() as client:
        assert "managed.conf, line 1: " in client("CONFIG", "REWRITE").text
