"""Celery, RQ and django-redis, unchanged, through one node of a cluster that reshards and loses a primary meanwhile."""

import subprocess
import sys
from collections.abc import Iterator

import pytest
from shardkv_testing.cluster import Cluster, ClusterServer

pytestmark = [pytest.mark.wire, pytest.mark.extended]

#: What a round of work may take on a busy machine, a failover included.
ROUND_SECONDS = 90


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(shards=3, replicas=1, single_endpoint=True, cluster_allow_replica_migration="no") as cluster:
        yield cluster


# Each package runs in its own process, doing and reporting one round per input line.

CELERY = """
import celery
from celery import Celery, chord, group
from celery.contrib.testing.worker import start_worker

url = f"redis://127.0.0.1:{port}"
app = Celery("work", broker=url, backend=url)

app.conf.worker_hijack_root_logger = False

@app.task
def add(one, other):
    return one + other

@app.task
def total(values):
    return sum(values)

def work(name):
    try:
        assert [add.delay(number, 1).get(timeout=20) for number in range(5)] == [1, 2, 3, 4, 5]
        assert group(add.s(number, number) for number in range(4))().get(timeout=20) == [0, 2, 4, 6]
        assert chord((add.s(number, number) for number in range(4)), total.s())().get(timeout=20) == 12
    except celery.exceptions.TimeoutError as late:
        # What a node had taken from a queue as it died is lost, for its answer is: BRPOP promises no more.
        raise redis.TimeoutError from late

with start_worker(app, pool="threads", concurrency=2, perform_ping_check=False, shutdown_timeout=60):
    do(work)
"""

RQ = """
import operator
from rq import Queue, SimpleWorker

connection = redis.Redis(port=port)

def work(name):
    queue = Queue(name, connection=connection)
    jobs = [queue.enqueue(operator.add, number, 1) for number in range(3)]
    dependent = queue.enqueue(operator.mul, 6, 7, depends_on=jobs)
    SimpleWorker([queue], connection=connection).work(burst=True, logging_level="CRITICAL")
    assert [job.latest_result().return_value for job in jobs] == [1, 2, 3]
    assert dependent.latest_result().return_value == 42
    assert queue.finished_job_registry.count == 4

do(work)
"""

DJANGO = """
import django
from django.conf import settings

settings.configure(
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"redis://127.0.0.1:{port}"}}
)
django.setup()
from django.core.cache import cache

def work(name):
    many = {f"{name}{number}": number for number in range(40)}
    cache.set_many(many, timeout=600)
    assert cache.get_many([*many, "nothing"]) == many
    assert cache.incr(f"{name}1") == 2
    assert not cache.add(f"{name}1", 1)
    assert cache.ttl(f"{name}1") > 0
    assert cache.delete_many([f"{name}{number}" for number in range(5)]) == 5
    assert set(cache.keys(f"{name}*")) == {f"{name}{number}" for number in range(5, 40)}
    assert cache.delete_pattern(f"{name}*") == 35
    with cache.lock(f"{name}lock", timeout=60):
        assert cache.get_or_set(f"{name}set", name) == name

do(work)
"""

# If a node dies with a write in flight, the outcome is unknown and the client is disconnected. Each worker then
# restarts its round, as it would with a single Redis.

ROUNDS = """
import sys, redis
port, tag = int(sys.argv[1]), sys.argv[2]

def do(work):
    for line in sys.stdin:
        for attempt in range(10):
            try:
                work(f"{tag}:{line.strip()}:{attempt}:")
                print("done", line.strip(), flush=True)
                break
            except (redis.ConnectionError, redis.TimeoutError) as error:
                told = error
        else:
            raise told
"""


class Worker:
    """A process that does a round of work whenever it is told to."""

    def __init__(self, program: str, port: int, tag: str) -> None:
        self._process = subprocess.Popen(
            [sys.executable, "-W", "ignore", "-c", ROUNDS + program, str(port), tag],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self._round = 0

    def begin(self) -> None:
        """Have it begin the next round."""
        assert self._process.stdin is not None
        self._round += 1
        self._process.stdin.write(f"{self._round}\n")
        self._process.stdin.flush()

    def finish(self) -> None:
        """Wait until it is done with that."""
        assert self._process.stdout is not None
        line = self._process.stdout.readline()
        if line != f"done {self._round}\n":
            _, told = self._process.communicate(timeout=ROUND_SECONDS)
            raise AssertionError(f"round {self._round}: {line}\n{told}")

    def __enter__(self) -> Worker:
        return self

    def __exit__(self, *error: object) -> None:
        try:
            self._process.communicate(timeout=0.1 if error[0] else ROUND_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.communicate()


@pytest.mark.parametrize("package", ["celery", "rq", "django_redis"])
def test_a_package_works_on_while_slots_move_and_a_primary_dies(cluster: Cluster, package: str) -> None:
    pytest.importorskip(package)
    program = {"celery": CELERY, "rq": RQ, "django_redis": DJANGO}[package]
    cluster.wait_until_ok()
    port = cluster.nodes[0].port
    tag = next(tag for tag in map(str, range(100)) if cluster.primary_of(tag) is not cluster.nodes[0])
    with Worker(program, port, tag) as worker:
        worker.begin()
        worker.finish()
        worker.begin()
        owner = cluster.primary_of(tag)
        cluster.reshard(tag, next(node for node in primaries(cluster) if node not in (owner, cluster.nodes[0])))
        worker.finish()
        worker.begin()
        died = cluster.kill_primary_of(tag)
        worker.finish()
        cluster.restart(died)
        worker.begin()
        worker.finish()


def primaries(cluster: Cluster) -> list[ClusterServer]:
    """The nodes that have slots."""
    return [node for node in cluster.nodes if not node.ended and node.is_primary]
