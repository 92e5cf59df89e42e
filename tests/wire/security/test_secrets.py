"""Where a node keeps secrets, and who can read them."""

import stat

import pytest
from shardkv_testing import ServerFault

from tests.support.processes import Node

pytestmark = pytest.mark.wire

SECRET, ACCEPTED = "cluster-auth-secret", "cluster-auth-secret-accepted"


def from_file(folder, text):
    (folder / "node.conf").write_text(f'save ""\ncluster-enabled yes\n{text}\n')
    (folder / "node.conf").chmod(0o644)
    node = Node(dir=str(folder))
    node.program = (*Node.program, str(folder / "node.conf"))
    return node


def mode(path):
    return stat.S_IMODE(path.stat().st_mode)


def test_a_changed_secret_survives_a_crash_in_its_one_file(tmp_path):
    file = tmp_path / "secret"
    file.write_text("first\r\n", encoding="utf-8-sig")
    file.chmod(0o644)
    with from_file(tmp_path, f"{SECRET}-file secret\n{SECRET} stale") as node:
        assert f"{SECRET} is not in force" in node.log
        assert f"can read the secrets in {file}" in node.log
        with node.client() as client:
            for unfit in ("", "two words"):
                assert "cannot hold this value" in client("CONFIG", "SET", SECRET, unfit).text
            assert client("CONFIG", "GET", SECRET)[1] == b"first"
            client.must("CONFIG", "SET", SECRET, "second", ACCEPTED, "first")
            client.must("CONFIG", "REWRITE")
        assert (file.read_text(), mode(file)) == ("second\nfirst\n", 0o600)
        assert not {"first", "second", "stale"} & set((tmp_path / "node.conf").read_text().replace('"', "").split())
        node.kill()
        with node.start().client() as client:
            assert [client("CONFIG", "GET", name)[1] for name in (SECRET, ACCEPTED)] == [b"second", b"first"]
    file.write_text("second")
    node.options[ACCEPTED] = "given"
    with node, node.client() as client:
        assert client("CONFIG", "GET", ACCEPTED)[1] == b"given"
    file.write_text("")
    with pytest.raises(ServerFault, match=r"line 3: .*does not hold a cluster secret"):
        node.start()


def test_neither_a_pattern_nor_a_monitoring_user_nor_a_rewritten_file_shows_the_secret(tmp_path):
    with from_file(tmp_path, f"{SECRET} the-secret") as node, node.client() as client:
        assert b"the-secret" not in client.raw("CONFIG", "GET", "*", "cluster-auth-secre?")
        client.must("CONFIG", "REWRITE")
        assert mode(tmp_path / "node.conf") == 0o600
        client.must("ACL", "SETUSER", "exporter", "on", "nopass", "+config|get")
        client.must("AUTH", "exporter", "any")
        assert client("CONFIG", "GET", SECRET.upper())[1] == b"(redacted)"
