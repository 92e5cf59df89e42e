"""Parallel test workers never choose each other's ports."""

from shardkv_testing.ports import BUS_OFFSET, free_port, own_ports


def test_workers_share_no_client_or_bus_port(monkeypatch):
    monkeypatch.setenv("PYTEST_XDIST_WORKER_COUNT", "5")
    taken = []
    for worker in range(5):
        monkeypatch.setenv("PYTEST_XDIST_WORKER", f"gw{worker}")
        assert all(free_port() in own_ports() for _ in range(20))
        taken += [port + offset for port in own_ports() for offset in (0, BUS_OFFSET)]
    assert len(set(taken)) == len(taken)
