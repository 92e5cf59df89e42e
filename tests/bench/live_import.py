"""A live import of two million small keys from Redis 8.8 beside REPLICAOF, and RESTORE and DUMP by themselves.

The CPU time of an import is that of the tool, the source with its snapshot process, and the target.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from tests.support.any_cluster import any_cluster, ask, place
from tests.support.cpu_times import cpu_seconds
from tests.support.oracle import Redis88
from tests.support.processes import Node, Server, wait_for
from tests.support.replication import link_is_up
from tests.support.wire import Word

from .figures import Figure
from .measure import Plan

KEYS: Final = 2_000_000
#: The goals: CPU time as a multiple of REPLICAOF's or of Redis's, megabytes of memory, and bytes on disk for each key.
COPY_MOST: Final = 8
CUTOVER_MOST: Final = 4
COMMAND_MOST: Final = 1.5
MEMORY_MOST: Final = 150
RECORD_MOST: Final = 30
_PATIENCE: Final = 1200
_BATCH: Final = 2000
#: Half strings, of which half expire, a fifth hashes, and a tenth each of sets, sorted sets and lists.
_FILL: Final = """
for i = tonumber(ARGV[1]), tonumber(ARGV[2]) - 1 do
  local kind, key, text = i % 10, 'key:' .. i, redis.sha1hex(i)
  local a, b, c = text:sub(1, 12), text:sub(13, 24), text:sub(25, 36)
  if kind < 5 and i % 20 < 10 then redis.call('SET', key, text)
  elseif kind < 5 then redis.call('SET', key, text, 'EX', 86400)
  elseif kind < 7 then redis.call('HSET', key, 'name', a, 'mail', b .. c, 'visits', i % 97, 'since', i, 'plan', 'free')
  elseif kind == 7 then redis.call('SADD', key, a, b, c)
  elseif kind == 8 then redis.call('ZADD', key, i, a, 1.5, b, 7, c)
  else redis.call('RPUSH', key, a, b, c, i) end
end
"""


def _cpu(servers: Sequence[Server]) -> float:
    return sum(cpu_seconds(server.process.pid) for server in servers)


def _replicaof(source: Server) -> float:
    with Node(save="") as replica, replica.client(timeout=_PATIENCE) as client:
        before = _cpu([source, replica])
        client.must("REPLICAOF", source.host, source.port)
        wait_for(lambda: link_is_up(client), _PATIENCE)
        return _cpu([source, replica]) - before


@contextmanager
def _importing(source: Server, target: Server, folder: str, *options: str) -> Iterator[subprocess.Popen[bytes]]:
    words = ["import", f"redis://{place(source)}", "--to", place(target), "--position", f"{folder}/position", "--yes"]
    command = [sys.executable, "-m", "shardkv_cli.admin", *words, *options]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as tool:
        try:
            yield tool
        finally:
            tool.kill()


def _finish(tool: subprocess.Popen[bytes]) -> tuple[float, float]:
    """The CPU time and the peak megabytes of a run."""
    assert tool.stderr is not None
    said = tool.stderr.read()
    _, status, usage = os.wait4(tool.pid, 0)
    tool.returncode = os.waitstatus_to_exitcode(status)
    assert tool.returncode == 0, said
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def _imports(source: Server, targets: Sequence[Server], name: str, keys: int, replicaof: float) -> Iterator[Figure]:
    servers, peaks = [source, *targets], []
    with TemporaryDirectory() as folder:
        for step, options, most in (("--wait", ["--wait"], COPY_MOST), ("--hold", ["--hold", "60"], CUTOVER_MOST)):
            before = _cpu(servers)
            with _importing(source, targets[0], folder, *options) as tool:
                seconds, peak = _finish(tool)
            peaks.append(peak)
            yield Figure(f"{step} into {name}: CPU", "s", seconds + _cpu(servers) - before, replicaof, most=most)
        ask(source, "CLIENT", "UNPAUSE")
        assert sum(ask(target, "DBSIZE") for target in targets) == keys
        yield Figure(f"into {name}: the tool's peak memory", "MB", max(peaks), most=MEMORY_MOST)
        size = Path(folder, "position.keys").stat().st_size
        yield Figure(f"into {name}: the record of a key", "bytes", size / keys, most=RECORD_MOST)


def _signalled_cutover(source: Server, replicaof: float) -> Figure:
    with Node(save="") as target, TemporaryDirectory() as folder, _importing(source, target, folder) as tool:
        next(line for line in tool.stderr or () if b"In sync" in line)
        before = _cpu([source, target]) + cpu_seconds(tool.pid)
        tool.send_signal(signal.SIGUSR1)
        seconds = _finish(tool)[0] + _cpu([source, target]) - before
    ask(source, "CLIENT", "UNPAUSE")
    return Figure("the cutover of a running import: CPU", "s", seconds, replicaof, most=CUTOVER_MOST)


def _microseconds(server: Server, requests: Sequence[Sequence[Word]]) -> float:
    """The CPU time for each of these requests, in pipelines."""
    before = _cpu([server])
    with server.client() as client:
        for first in range(0, len(requests), _BATCH):
            replies = client.pipeline(requests[first : first + _BATCH])
            assert replies[-1] == "OK" or isinstance(replies[-1], bytes), replies[-1]
    return (_cpu([server]) - before) / len(requests) * 1e6


def _commands(source: Server, count: int) -> Iterator[Figure]:
    """With the payloads that Redis gives."""
    dumps = [("DUMP", f"key:{number}") for number in range(count)]
    with source.client() as client:
        payloads = [
            each for first in range(0, count, _BATCH) for each in client.pipeline(dumps[first : first + _BATCH])
        ]
    restores = [("RESTORE", key, 0, payload) for (_, key), payload in zip(dumps, payloads, strict=True)]
    with Node(save="") as ours, Redis88(save="") as theirs:
        for name, requests in (("RESTORE", restores), ("DUMP", dumps)):
            costs = _microseconds(ours, requests), _microseconds(theirs, requests)
            yield Figure(f"{name} of small values: CPU", "µs", *costs, most=COMMAND_MOST)


def figures(plan: Plan) -> Iterator[Figure]:
    keys = plan.size(KEYS)
    with ExitStack() as stack:
        source = stack.enter_context(Redis88(save="", repl_diskless_sync_delay=0))
        for first in range(0, keys, 50_000):
            ask(source, "EVAL", _FILL, 0, first, min(keys, first + 50_000))
        replicaof = _replicaof(source)
        with Node(save="") as target:
            yield from _imports(source, [target], "one node", keys, replicaof)
        with any_cluster(Node, 3, save="") as cluster:
            yield from _imports(source, cluster.nodes, "three shards", keys, replicaof)
        yield _signalled_cutover(source, replicaof)
        yield from _commands(source, keys // 4)
