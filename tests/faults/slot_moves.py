"""Slot migrations during other faults, key by key or atomic."""

import random
import re
import subprocess
import sys
from collections.abc import Sequence
from typing import Any

from tests.support.processes import Server
from tests.support.wire import Client, Word
from tests.support.wire_replies import Refusal

PATIENCE = 5.0
PORTION = 100


class Abandoned(Exception):
    """A node refused or did not answer, so the slot is left as it is."""


def _ask(client: Client, *words: Word) -> Any:
    reply = client(*words)
    if isinstance(reply, Refusal):
        raise Abandoned(reply.text)
    return reply


def move_slot(servers: Sequence[Server], tag: str, rng: random.Random, *, whole: bool) -> None:
    """Give the slot of a tag to another primary, or go on with a move that was interrupted. ``whole``: by CLUSTER
    MIGRATESLOTS, which ends by itself."""
    by_port = {server.port: server for server in servers}
    try:
        with rng.choice(servers).client(timeout=PATIENCE) as client:
            slot = _ask(client, "CLUSTER", "KEYSLOT", tag)
            ranges = _ask(client, "CLUSTER", "SLOTS")
        owners = {row[2][2]: by_port[row[2][1]] for row in ranges}
        source = next(row[2][2] for row in ranges if row[0] <= slot <= row[1])
        with owners[source].client(timeout=PATIENCE) as client:
            begun = re.search(rb"\[%d->-(\w+)\]" % slot, _ask(client, "CLUSTER", "NODES"))
            target = begun[1] if begun else rng.choice([owner for owner in owners if owner != source])
            if whole and not begun:
                _ask(client, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target)
                return
        _key_by_key(owners, slot, source, target)
    except OSError, Abandoned, StopIteration, IndexError, KeyError:
        pass


def _key_by_key(owners: dict[bytes, Server], slot: int, source: bytes, target: bytes) -> None:
    place = owners[target].host, owners[target].port
    with owners[source].client(timeout=PATIENCE) as giver, owners[target].client(timeout=PATIENCE) as taker:
        _ask(taker, "CLUSTER", "SETSLOT", slot, "IMPORTING", source)
        _ask(giver, "CLUSTER", "SETSLOT", slot, "MIGRATING", target)
        while keys := _ask(giver, "CLUSTER", "GETKEYSINSLOT", slot, PORTION):
            _ask(giver, "MIGRATE", *place, "", 0, int(PATIENCE * 1000), "KEYS", *keys)
        for client in (taker, giver):
            _ask(client, "CLUSTER", "SETSLOT", slot, "NODE", target)


def close_slots(server: Server, *, by_redis: bool) -> None:
    """Finish the interrupted moves. redis-cli assigns a slot to the node with most of its keys before moving the rest,
    so with active clients, nodes with stronger guarantees need ``shardkv-admin``."""
    tool = ("redis-cli", "--cluster") if by_redis else (sys.executable, "-m", "shardkv_cli.admin")
    words = [*tool, "fix", f"{server.host}:{server.port}", "--cluster-yes" if by_redis else "--yes"]
    done = subprocess.run(words, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
