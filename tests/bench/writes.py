"""What the AOF, a replica and ``durability quorum`` each add to SET. A server is compared with itself without them."""

import time
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Final

from tests.support.oracle import Redis
from tests.support.processes import Node, Server, wait_for
from tests.support.replication import link_is_up, link_to, replication

from .clustered import cluster
from .figures import Figure
from .measure import CLIENTS, SETTINGS, Plan, cpu_seconds, in_turns, info_field, run
from .pipelines import send
from .workloads import BY_NAME

#: The goals for a node's CPU time with an AOF and with a replica, as multiples of its time without.
LOGGED_MOST: Final = 1.33
REPLICATED_MOST: Final = 1.25
#: The seconds in which a replica catches up after a run, and the time of a full sync as a multiple of redis-server's.
LAG_MOST: Final = 2.0
FULL_SYNC_MOST: Final = 4.0
#: The share of its throughput that a primary keeps with quorum, by pipeline depth.
QUORUM_LEAST: Final = {16: 0.6}
KEYS: Final = 500_000
_OPTIONS: Final = SETTINGS | {"repl_diskless_sync_delay": 0}
_SET: Final = BY_NAME["set"]


def _added(what: str, plan: Plan, depth: int, servers: tuple[Server, Server], most: float) -> Figure:
    measure = partial(run, workload=_SET, depth=depth, plan=plan)
    costs = [sample.cpu_us for sample in in_turns(max(plan.rounds, 5), measure, *map(plan.pinned, servers))]
    kind = type(servers[0])
    return Figure(
        f"{kind.__name__}: with {what} and without, depth {depth}", "µs", *costs, most if kind is Node else None
    )


def logged(plan: Plan) -> Iterator[Figure]:
    for kind in (Node, Redis):
        with kind(**SETTINGS | {"appendonly": "yes"}) as with_log, kind(**SETTINGS) as without:
            yield from (_added("an AOF", plan, depth, (with_log, without), LOGGED_MOST) for depth in plan.requests)


def replicated(plan: Plan) -> Iterator[Figure]:
    for kind in (Node, Redis):
        with kind(**_OPTIONS) as alone, kind(**_OPTIONS) as primary, kind(**_OPTIONS) as replica:
            with plan.pinned(replica, 1).client() as client:
                link_to(primary, client)
            for depth in plan.requests:
                yield _added("a replica", plan, depth, (primary, alone), REPLICATED_MOST)
                before = cpu_seconds(replica)
                run(primary, _SET, depth, plan)
                name, lag = f"{kind.__name__}: the replica's", _seconds_behind(primary, replica)
                yield Figure(f"{name} lag, depth {depth}", "s", lag, most=LAG_MOST if kind is Node else None)
                yield Figure(
                    f"{name} CPU, depth {depth}", "µs", (cpu_seconds(replica) - before) * 1e6 / plan.count(_SET, depth)
                )
    with Node(**_OPTIONS) as ours, Redis(**_OPTIONS) as theirs:
        for server in (ours, theirs):
            send(server, ((b"SET", b"key:%012d" % n, b"value:%d" % n) for n in range(plan.size(KEYS))))
        yield Figure(
            "a full sync beside redis-server", "s", *in_turns(plan.rounds, _full_sync, ours, theirs), FULL_SYNC_MOST
        )


def _seconds_behind(primary: Server, replica: Server) -> float:
    started, wanted = time.monotonic(), info_field(primary, "master_repl_offset")
    wait_for(lambda: info_field(replica, "slave_repl_offset") >= wanted, 60)
    return time.monotonic() - started


def _full_sync(primary: Server) -> float:
    with type(primary)(**_OPTIONS) as replica, replica.client() as client:
        started = time.monotonic()
        link_to(primary, client, 120)
        return time.monotonic() - started


def durable(plan: Plan) -> Iterator[Figure]:
    """One primary with one replica, on which the option is switched in turns."""
    with (
        cluster(Node, 1) as [primary],
        Node(cluster_enabled="yes", **_OPTIONS) as replica,
        primary.client() as client,
        replica.client() as other,
    ):
        other.must("CLUSTER", "MEET", primary.host, primary.port)
        wait_for(lambda: other("CLUSTER", "REPLICATE", client.must("CLUSTER", "MYID")) == "OK", 30, "the nodes meet")
        wait_for(lambda: link_is_up(other), 30, "the replica is linked")

        def measure(durability: str, clients: int, depth: int) -> float:
            for each in (client, other):
                each.must("CONFIG", "SET", "durability", durability)
            if durability == "quorum":
                wait_for(lambda: replication(client).get("durability_copies_in_sync") == "2", 30, "both are in sync")
            asked = replace(plan, requests={1: 10_000}) if clients == 1 else plan
            return run(primary, _SET, depth, asked, clients=clients).rps

        for clients, depth in ((1, 1), *((CLIENTS, depth) for depth in plan.requests)):
            rates = in_turns(max(plan.rounds, 5), partial(measure, clients=clients, depth=depth), "quorum", "local")
            name = f"quorum and local, {clients} clients, depth {depth}"
            yield Figure(name, "a second", *rates, least=QUORUM_LEAST.get(depth))
