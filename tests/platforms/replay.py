"""``replay.py REQUESTS REPLIES``: sends pickled requests to engines in this process, and pickles the raw replies.

It needs nothing but shardkv, so it runs on every platform.
"""

import pickle
import sys
from pathlib import Path

from hiredis import pack_command
from shardkv_testing import engine_host
from shardkv_testing.clock import Clock
from shardkv_testing.sockets import EngineSocket

from shardkv.extensions import PURE


def replay(requests: list[list[bytes]]) -> list[bytes]:
    """An empty request, such as the first, stands for a new engine. A blocked client gets an empty reply."""
    engine_host.FAST_PATH_AFTER = 0
    replies = []
    for words in requests:
        if not words:
            host = engine_host.EngineHost(Clock(lambda: 1_700_000_000.0), 1, {})
            client = EngineSocket(host)
        else:
            client.sendall(pack_command(tuple(words)))
        reply = b""
        while client.pending() and (piece := client.recv(1 << 20)):
            reply += piece
        replies.append(reply)
    assert (host.engine.fast_path is None) == PURE, "the extension modules are missing"
    return replies


if __name__ == "__main__":
    Path(sys.argv[2]).write_bytes(pickle.dumps(replay(pickle.loads(Path(sys.argv[1]).read_bytes()))))
