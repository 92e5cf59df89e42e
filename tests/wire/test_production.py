"""The production configuration of the manual on three hosts: an operator's changes under load, and lost hosts."""

from __future__ import annotations

import threading
from contextlib import contextmanager
from itertools import count

import pytest

from tests.support.processes import wait_for, wait_for_data
from tests.support.production import Production

pytestmark = [pytest.mark.wire, pytest.mark.extended]


@contextmanager
def load(hosts):
    """Writes on ever new connections to all endpoint ports, none of which may fail."""
    stop, faults = threading.Event(), []

    def write():
        try:
            for number in count(1):
                host = hosts[number % len(hosts)]
                with host.connect(host.endpoint, "app", "app-secret") as client:
                    assert client("INCR", "writes") == number
                if stop.wait(0.02):
                    return
        except Exception as fault:
            faults.append(fault)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert faults == []


def test_secrets_change_under_load_and_changes_reach_a_host_that_was_down():
    with Production() as operator:
        admin, hosts, tmp_path = operator.admin, operator.hosts, operator.folder
        place = hosts[0].place
        with load(hosts):
            admin("config", place, "setuser", "default", ">new")
            operator.password = "new"
            admin("config", place, "setuser", "default", "<first-password")

            secret, accepted = "cluster-auth-secret", "cluster-auth-secret-accepted"
            for words in ((accepted, "next"), (secret, "next", accepted, "first-secret"), (accepted, "")):
                admin("call", place, "config", "set", *words)
            for host in hosts:
                host.conf.write_text(host.conf.read_text().replace("first-secret", "next"))

            old, new = operator.authority, operator.new_authority("new")
            for trusted, signing in (([old, new], old), ([old, new], new), ([new], new)):
                operator.install(trusted, signing)
                admin("call", place, "config", "set", "tls-cert-file", tmp_path / "node.crt")

        primary = next(host for host in hosts if host.ask("ROLE")[0] == b"master")
        away, other = (host for host in hosts if host is not primary)
        written = primary.ask("GET", "writes")
        away.kill()
        assert f"{away.place} cannot be reached" in admin("check", primary.place, code=1)
        assert "when it returns" in admin("config", other.place, "set", "maxmemory", "1gb")
        admin("config", other.place, "setuser", "app", "resetpass", ">changed")
        away.start()
        wait_for_data(lambda: away.ask("ACL", "LIST") == other.ask("ACL", "LIST"))
        operator.wait_until_healthy()
        wait_for(lambda: "durability_copies_in_sync:3" in primary.ask("INFO", "replication").decode())

        primary.kill()
        with away.connect(away.endpoint, "app", "changed") as client:
            assert client("GET", "writes") == written
        assert away.ask("CONFIG", "GET", "maxmemory")[1] == b"%d" % 2**30
        assert f"{primary.place} cannot be reached" in admin("check", away.place, code=1)
