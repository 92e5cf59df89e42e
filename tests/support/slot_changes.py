"""Begins and finishes a migration of slots step by step."""

import re
from typing import Any

from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot
from tests.support.processes import wait_for
from tests.support.wire import Client


def status(client: Client, task: bytes) -> dict[str, Any]:
    """The fields of a task."""
    (flat,) = client.must("CLUSTER", "MIGRATION", "STATUS", "ID", task)
    return dict(zip(map(bytes.decode, flat[::2]), flat[1::2], strict=True))


def says(node, request, text):
    """A new primary disconnects the clients whose replies have waited too long for it to lead."""
    try:
        return text in str(ask(node, request))
    except ReplyError as error:
        return text in error.text
    except ConnectionError:
        return False


def open_slot(source, target, tag):
    ask(target, f"CLUSTER SETSLOT {key_slot(tag.encode())} IMPORTING {source.id}")
    ask(source, f"CLUSTER SETSLOT {key_slot(tag.encode())} MIGRATING {target.id}")


def ask(node, requests):
    """Send requests that are separated by ``; `` and return the last reply."""
    return [node.request(*request.split()) for request in requests.split("; ")][-1]


def state(node):
    job = node.request("CLUSTER", "GETSLOTMIGRATIONS")[0]
    return job[job.index("state") + 1]


def hidden_keys(request):
    """How many keys a node has in slots that are arriving or have left. Only its memory statistics count them."""
    stats = request("MEMORY", "STATS")
    [count] = [
        value for name, value in zip(stats[::2], stats[1::2], strict=True) if name in ("keys.count", b"keys.count")
    ]
    return count - sum(map(int, re.findall(r"keys=(\d+)", str(request("INFO", "keyspace")))))


def begin(source, target, tag):
    """Start an atomic migration and hold it after its snapshot."""
    slot = key_slot(tag.encode())
    ask(source, f"DEBUG SLOTMIGRATION PREVENT-PAUSE 1; CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {target.id}")
    wait_for(lambda: state(source) == "streaming")
    return slot


def finish(source, result="success"):
    ask(source, "DEBUG SLOTMIGRATION PREVENT-PAUSE 0")
    wait_for(lambda: state(source) == result)


def sides(cluster, tag):
    source = cluster.primary_of(tag)
    [target] = [node for node in cluster.nodes if node.is_primary and node is not source]
    return source, target
