"""``tls-auth-clients-user``: a client certificate names the ACL user."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.certificates import Authority
from tests.support.ports import free_port
from tests.support.processes import Node
from tests.support.wire import Client

pytestmark = pytest.mark.wire


def test_only_a_verified_name_of_an_enabled_user_logs_in(start_node: Callable[..., Node], tmp_path: Path) -> None:
    authority, port = Authority(tmp_path), free_port()
    node = start_node(tls_port=port, tls_auth_clients="optional", tls_auth_clients_user="cn", **authority.options())

    def ask(name: str | None, *words: str) -> bytes:
        with Client("127.0.0.1", port, tls=authority.client(name)) as client:
            return client.raw(*words)

    with node.client() as admin:
        admin.must("ACL", "SETUSER", "ann", "on", "+@all", "~ann:*")
        admin.must("ACL", "SETUSER", "bob", "off", "+@all")
        assert ask("ann", "GET", "other").startswith(b"-NOPERM")
        admin.must("CONFIG", "SET", "requirepass", "secret")
        assert ask("ann", "RPUSH", "ann:list", *"x" * 20) == b":20\r\n"
        for name in ("bob", "nobody", None):
            assert ask(name, "PING").startswith(b"-NOAUTH")
        assert b"acl_access_denied_tls_cert:2\r\n" in admin.must("INFO", "stats")
        assert admin.must("ACL", "LOG")[0][3] == b"tls-cert"
        for field, verify in (("off", "yes"), ("URI", "yes"), ("CN", "no")):
            admin.must("CONFIG", "SET", "tls-auth-clients-user", field, "tls-auth-clients", verify)
            assert ask("ann", "PING").startswith(b"-NOAUTH")
