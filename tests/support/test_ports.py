"""Tests get ports that nobody else has: neither another worker nor another program."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
from shardkv_testing.ports import BUS_OFFSET, free_port, is_free, own_ports

from shardkv import Server

from .ports import free_ports, free_run_of_ports
from .processes import Node


def test_workers_share_no_client_or_bus_port(monkeypatch):
    monkeypatch.setenv("PYTEST_XDIST_WORKER_COUNT", "5")
    taken = []
    for worker in range(5):
        monkeypatch.setenv("PYTEST_XDIST_WORKER", f"gw{worker}")
        assert all(free_port() in own_ports() for _ in range(20))
        taken += [port + offset for port in own_ports() for offset in (0, BUS_OFFSET)]
    assert len(set(taken)) == len(taken)


@pytest.mark.parametrize("offset", [0, BUS_OFFSET])
def test_a_port_that_is_taken_on_another_address_is_not_free(offset):
    port = free_port()
    with socket.create_server(("127.0.0.2", port + offset)):
        assert not is_free(port)
    assert is_free(port)


@pytest.mark.parametrize("offset", [0, BUS_OFFSET])
def test_a_server_whose_port_is_taken_before_its_first_start_takes_another(offset):
    node = Node(cluster_enabled="yes")
    with socket.create_server(("127.0.0.2", node.port + offset)) as other, node, node.client() as client:
        assert client("CONFIG", "GET", "port")[1] == b"%d" % node.port
        assert node.port + offset != other.getsockname()[1]


def test_servers_and_tests_never_get_a_port_that_was_just_chosen():
    count = len(own_ports()) // 10
    ports = [*(free_port() for _ in range(count)), *free_ports(count)]
    assert len(set(ports)) == len(ports)


def test_a_long_suite_does_not_run_out_of_ports():
    own = own_ports()
    assert all(free_run_of_ports(9) in own for _ in range(len(own) // 9 + 1))


def test_a_server_does_not_take_a_web_server_on_its_port_for_itself():
    server = Server()
    with socket.create_server((server.host, server.port)) as listener, ThreadPoolExecutor() as pool:
        answers = pool.submit(server.answers)
        with listener.accept()[0] as connection:
            connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
            assert not answers.result()
    with server:
        assert server.request("PING") == "PONG"
