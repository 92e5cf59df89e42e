"""Requests that compiled code serves alone wake the periodic jobs that they give work.

Any other request would wake all jobs, so these tests watch the node through a subscription, its files or its log.
In tests no slow pass makes up for a missed event.
"""

import time
from contextlib import ExitStack

import pytest

from tests.support.processes import Node, wait_for

pytestmark = pytest.mark.wire


def let_jobs_rest():
    """No request can ask whether they do. If the jobs have not come to rest yet, the test passes and shows less."""
    time.sleep(1.5)


@pytest.mark.parametrize(
    ("request_", "event"),
    [
        (("SET", "k", 1, "PX", 1), "expired"),
        (("PEXPIRE", "hash", 1), "expired"),
        (("HPEXPIRE", "hash", 1, "FIELDS", 1, "a"), "hexpired"),
        (("HSETEX", "hash", "PX", 1, "FIELDS", 1, "a", 2), "hexpired"),
        (("EVAL", "return redis.call('SET', KEYS[1], 1, 'PX', 1)", 1, "k"), "expired"),
    ],
)
def test_the_first_expiry_starts_the_expire_cycle(start_node, request_, event):
    node = start_node(notify_keyspace_events="Exh")
    with node.client() as client, node.client() as listener:
        listener.must("SUBSCRIBE", f"__keyevent@0__:{event}")
        client.must("HSET", "hash", "a", 1, "b", 2)
        let_jobs_rest()
        client.must(*request_)
        assert listener.read()[0] == b"message"


@pytest.mark.parametrize("pause", [0, 2])
def test_a_save_point_is_reached_by_time_or_by_a_write(start_node, pause):
    node = start_node(save="3 2")
    with node.client() as client:
        client.must("SET", "k", 1)
        time.sleep(pause)
        let_jobs_rest()
        client.must("SET", "k", 2)
        wait_for((node.folder / "dump.rdb").exists)


def test_a_growing_aof_is_rewritten(start_node):
    node = start_node(appendonly="yes", appendfsync="no", auto_aof_rewrite_min_size=2000)
    with node.client() as client:
        let_jobs_rest()
        for _ in range(3):
            client.must("SET", "k", "x" * 1000)
        wait_for(lambda: "Starting automatic rewriting" in node.log)


LOGGING_FSYNCS = """
import os
from shardkv_node.disk import sync_thread
sync_thread.is_compiled = lambda *_: False
for name in ("fsync", "fdatasync"):
    setattr(os, name, lambda fd, real=getattr(os, name): (real(fd), print("an fsync has ended", flush=True))[0])
"""


def test_a_write_is_synced_after_a_pause_and_just_after_an_fsync():
    node = Node(appendonly="yes", save="")
    node.patch = LOGGING_FSYNCS
    with node, node.client() as client:
        let_jobs_rest()
        for _ in range(3):
            before = node.log.count("an fsync has ended")
            client.must("SET", "k", 1)
            wait_for(lambda before=before: node.log.count("an fsync has ended") > before)


def test_the_write_of_a_request_that_blocks_is_synced():
    node = Node(appendonly="yes", save="")
    node.patch = LOGGING_FSYNCS
    with node, node.client() as client:
        client.must("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
        client.must("WAITAOF", 1, 0, 0)
        let_jobs_rest()
        before = node.log.count("an fsync has ended")
        client.send("XREADGROUP", "GROUP", "g", "new", "BLOCK", 0, "STREAMS", "s", ">")
        wait_for(lambda: node.log.count("an fsync has ended") > before)


def test_a_request_is_noticed_although_resetstat_has_set_the_count_of_commands_back(start_node):
    node = start_node(notify_keyspace_events="Ex")
    with node.client() as client, node.client() as listener:
        listener.must("SUBSCRIBE", "__keyevent@0__:expired")
        for _ in range(3):
            client.pipeline([("CONFIG", "RESETSTAT"), ("SET", "k", 1, "PX", 1)])
            assert listener.read()[2] == b"k"
            let_jobs_rest()


def test_a_raised_size_limit_applies_at_once_to_an_open_connection(start_node):
    node = start_node(proto_max_bulk_len="1mb")
    with node.client() as oldest, ExitStack() as others:
        oldest.must("PING")
        idle = [others.enter_context(node.client()) for _ in range(300)]
        idle[-1].must("CONFIG", "SET", "proto-max-bulk-len", "10mb")
        assert oldest.must("APPEND", "k", "x" * 2_000_000) == 2_000_000
