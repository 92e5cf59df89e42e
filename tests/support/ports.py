"""Free ports for tests. They come from the same source as those of ``shardkv.Server``, so that none is given twice."""

from shardkv_testing.ports import free_port, free_run_of_ports

__all__ = ["free_port", "free_ports", "free_run_of_ports"]


def free_ports(count: int) -> list[int]:
    """Several free ports, in rising order."""
    return sorted(free_port() for _ in range(count))
