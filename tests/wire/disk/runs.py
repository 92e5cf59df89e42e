"""Runs nodes in one folder, one after the other, and reads their keys."""

from contextlib import contextmanager

from tests.support.processes import Node


@contextmanager
def running(folder, *, killed=False, **options):
    with Node(dir=str(folder), **options) as node, node.client() as client:
        yield client
        if killed:
            node.kill()


def keys(client):
    return "".join(sorted(key.decode() for key in client.must("KEYS", "*")))


def run(folder, add="", **options):
    """The keys with which a node starts. It then adds one."""
    with running(folder, **options) as client:
        found = keys(client)
        if add:
            client.must("SET", add, 1)
        return found


def kept(folder):
    """The keys of each folder in replaced-data."""
    found = []
    for each in sorted(folder.glob("replaced-data/*")):
        manifest = next(each.glob("*.manifest"), None)
        with Node(save="", preload_file=f"aof:{manifest}" if manifest else f"rdb:{each}/dump.rdb") as node:
            found.append(keys(client := node.client()))
            client.close()
    return found
