"""The thread that writes the log."""

import os
import subprocess
import sys
import threading
from functools import partial

import pytest
from shardkv_node.process.log_queue import CAPACITY, WAIT_VARIABLE, LogQueue


def test_a_full_queue_drops_lines_and_counts_them(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(WAIT_VARIABLE)
    written: list[object] = []
    unblocked = threading.Event()
    queue = LogQueue(lambda count: written.append(f"{count} dropped"))
    queue.put(unblocked.wait, 1)
    for number in range(5):
        queue.put(partial(written.append, number), CAPACITY // 2)
    unblocked.set()
    assert queue.flush(30)
    queue.put(partial(written.append, "last"), 1)
    assert queue.flush(30)
    assert written == [0, 1, "3 dropped", "last"]


def test_a_process_and_its_child_write_each_queued_line_once_before_they_exit() -> None:
    program = """
import os
from shardkv_node.process import logs
logs._EXIT_SECONDS = 30
log = logs.Log()
log.write_in_background()
for _ in range(100):
    log("notice", "before")
log("notice", "parent" if os.fork() else "child")
logs.exit_process(0)
"""
    output = subprocess.check_output([sys.executable, "-c", program], env=os.environ | {WAIT_VARIABLE: "0"}, text=True)
    assert sorted(line.split()[-1] for line in output.splitlines()) == ["before"] * 100 + ["child", "parent"]
