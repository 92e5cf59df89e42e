"""A test process that has many files open can still start nodes."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.wire

PROGRAM = """
import os, resource, shardkv
resource.setrlimit(resource.RLIMIT_NOFILE, (2048, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
files = [os.open(os.devnull, os.O_RDONLY) for _ in range(1100)]
with shardkv.Server() as server:
    print(server.request("PING"))
"""


def test_a_server_starts_in_a_process_with_over_1024_open_files():
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=120, check=False)
    assert (done.stdout, done.stderr) == ("PONG\n", "")
