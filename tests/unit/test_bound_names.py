"""A name in ``bind`` stands for an address of each family, whichever the system lists first."""

import socket

import pytest
from shardkv_cli.launcher.launch import is_busy
from shardkv_node.clients.listeners import ListenFault, listen_tcp, resolve

from tests.support.ports import free_port

#: The addresses for documentation belong to no machine.
NAMES = {"both.test": ["::1", "127.0.0.1"], "half.test": ["2001:db8::1", "127.0.0.1"], "away.test": ["192.0.2.1"]}


@pytest.fixture(autouse=True)
def names(monkeypatch):
    real = socket.getaddrinfo

    def getaddrinfo(host, *words, **more):
        return [entry for address in NAMES.get(host, [host]) for entry in real(address, *words, **more)]

    monkeypatch.setattr("socket.getaddrinfo", getaddrinfo)
    yield
    resolve.cache_clear()


def bound(*words):
    made = listen_tcp(words, free_port(), 1)
    addresses = sorted(sock.getsockname()[0] for sock in made)
    for sock in made:
        sock.close()
    return addresses


@pytest.mark.parametrize("words", ["both.test", "both.test 127.0.0.1", "-::1 both.test", "both.test half.test"])
def test_a_name_is_bound_once_in_each_family(words):
    assert bound(*words.split()) == bound("127.0.0.1", "-::1")


def test_the_machine_needs_one_address_of_a_name():
    assert bound("half.test", "-away.test") == ["127.0.0.1"]
    with pytest.raises(ListenFault, match=r"away\.test"):
        bound("half.test", "away.test")


def test_the_port_of_a_name_is_busy_if_it_is_in_one_family():
    with socket.create_server(("127.0.0.1", free_port())) as other:
        port = other.getsockname()[1]
        assert is_busy("both.test", port)
    assert not is_busy("both.test", port)
