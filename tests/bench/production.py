"""CPU time per request beside Redis 8.8 in the settings of production: ACL rules, TLS, caching, events and scripts."""

import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from tests.support.certificates import Authority
from tests.support.oracle import Redis88
from tests.support.ports import free_port
from tests.support.processes import Node, OptionValue, Server, wait_for

from .figures import Figure
from .measure import SETTINGS, Plan, Sample, in_turns, run
from .workloads import RANDOM, Workload

_KEY: Final = f"app:{RANDOM}"
_GET, _SET = ("GET", _KEY), ("SET", _KEY, "xxx")
_USER: Final[dict[str, OptionValue]] = {"user": ("app", "on", ">secret", "~app:*", "&*", "+@all", "-@dangerous")}
_LOGIN: Final = ("--user", "app", "-a", "secret")
_LIMITER: Final = (
    "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], 60000) end return n"
)
_WITH_JSON: Final = (
    "local job = cjson.decode(ARGV[1]) job.tries = job.tries + 1 return redis.call('set', KEYS[1], cjson.encode(job))"
)
_WITH_MSGPACK: Final = (
    "return #redis.call('hgetall', KEYS[1]) + #cmsgpack.unpack(cmsgpack.pack({string.match(ARGV[1], '(%a+):(%d+)')}))"
)
_JOB: Final = '{"name":"send","tries":1,"to":["a@example.org","b@example.org"],"options":{"delay":1000,"keep":true}}'


@dataclass(frozen=True, slots=True)
class Setting:
    """A request, and how the server and the client are set up for it."""

    name: str
    words: tuple[str, ...]
    options: dict[str, OptionValue] = field(default_factory=dict)
    client: tuple[str, ...] = ()  #: arguments of redis-benchmark
    listener: str = ""  #: what a second client sends before it only reads
    tls: bool = False
    most: float = 1.25  #: times Redis's CPU time


SETTINGS_MEASURED: Final = (
    Setting("GET, ACL rules", _GET, _USER, _LOGIN, most=1.1),
    Setting("SET, ACL rules", _SET, _USER, _LOGIN, most=1.1),
    Setting("GET over TLS", _GET, tls=True),
    Setting("SET over TLS, ACL rules, AOF", _SET, _USER | {"appendonly": "yes"}, _LOGIN, tls=True),
    Setting("GET, client-side caching", _GET, client=("--enable-tracking",)),
    Setting("SET, keyspace events", _SET, {"notify_keyspace_events": "KEA"}, listener="PSUBSCRIBE __keyevent*"),
    Setting("SET, tracked prefix", _SET, listener="HELLO 3\r\nCLIENT TRACKING ON BCAST PREFIX app:"),
    Setting("SET, slot statistics", _SET, {"cluster_enabled": "yes", "cluster_slot_stats_enabled": "yes"}),
    Setting("SET, slow log from 0.1 ms", _SET, {"slowlog_log_slower_than": 100}),
    Setting("PUBLISH to a subscriber", ("PUBLISH", "news", "hello"), listener="SUBSCRIBE news"),
    Setting("script: rate limiter", ("EVAL", _LIMITER, "1", f"n:{RANDOM}")),
    Setting("script: cjson", ("EVAL", _WITH_JSON, "1", _KEY, _JOB)),
    Setting("script: cmsgpack, a pattern", ("EVAL", _WITH_MSGPACK, "1", f"h:{RANDOM}", "job:12345")),
)


def _start(stack: ExitStack, kind: type[Server], setting: Setting, plan: Plan) -> Server:
    options = SETTINGS | setting.options
    if setting.tls:
        authority = Authority(Path(stack.enter_context(TemporaryDirectory())))
        options |= authority.options(tls_port=free_port(), tls_auth_clients="no")
    server = stack.enter_context(kind(**options))
    if "cluster_enabled" in options:
        with server.client() as client:
            client.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            wait_for(lambda: b"cluster_state:ok" in client.must("CLUSTER", "INFO"))
    run(server, Workload("fill", _SET), 16, Plan(1, {16: 100_000}, plan.pin))
    if setting.listener:
        connection = stack.enter_context(socket.create_connection((server.host, server.port)))
        connection.sendall(setting.listener.encode() + b"\r\n")
        reader = stack.enter_context(subprocess.Popen(["cat"], stdin=connection, stdout=subprocess.DEVNULL))
        stack.callback(reader.kill)
    return server


def _run(server: Server, setting: Setting, depth: int, plan: Plan) -> Sample:
    tls = ("--tls", "--insecure", "-p", str(server.options["tls-port"])) if setting.tls else ()
    workload = Workload(setting.name, setting.words, weight=4 if setting.words[0] == "EVAL" else 2)
    program = str(Path(Redis88.program[0]).with_name("redis-benchmark"))
    return run(server, workload, depth, plan, program=(program, *tls, *setting.client))


def figures(plan: Plan) -> Iterator[Figure]:
    for setting in (setting for setting in SETTINGS_MEASURED if plan.cases in setting.name):
        with ExitStack() as stack:
            servers = [_start(stack, kind, setting, plan) for kind in (Node, Redis88)]
            for depth in plan.requests:
                ours, theirs = in_turns(plan.rounds, partial(_run, setting=setting, depth=depth, plan=plan), *servers)
                yield Figure(f"{setting.name}, depth {depth}", "µs", ours.cpu_us, theirs.cpu_us, setting.most)
