"""The life of three shards on three hosts, by the manual, while clients write: ``python -m tests.faults.sharded_life``.

Each host is a network namespace with one launcher. Each step prints its acknowledged and lost writes, and the longest
pause of a client that follows redirections at once. redis-py writes too, but its pauses depend on its own retries.
The run fails if a write or a key is lost, if a command fails, if ``check`` warns of a host, or if a pause is too long.
"""

import argparse
import itertools
import json
import logging
import random
import signal
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, nullcontext, suppress
from functools import partial
from pathlib import Path
from typing import Final

import redis
from redis.cluster import ClusterNode
from redis.crc import key_slot

from tests.support import redis_tools
from tests.support.launched import Launched, LaunchedHost
from tests.support.namespaces import Containers, why_not
from tests.support.production import APP
from tests.support.wire import Client
from tests.support.writers import Writer

#: Hash tags all over the slots. Those at the start of a shard's range move in a rebalance.
TAGS: Final = [
    next(f"{{{n}}}" for n in itertools.count() if 100 < key_slot(b"%d" % n) - part * 2730 < 400) for part in range(6)
]
#: The seconds for which the planned stop of a host may pause writes.
PLANNED_PAUSE: Final = 0.5


class Probe:
    """Appends numbers to one list. It keeps a connection to every node that it has tried, as cluster clients do."""

    def __init__(self, cluster: Launched, key: str, refusals: list[bytes]) -> None:
        self._refusals = refusals
        self._cluster, self._key, self._place = cluster, key, cluster.seed
        self._links: dict[str, Client] = {}
        self._turns = itertools.count()

    def write(self, _: None, numbers: range) -> Iterator[int]:
        try:
            if self._place not in self._links:
                self._links[self._place] = self._cluster.connect(self._place, *APP, timeout=1)
            reply = self._links[self._place].raw("RPUSH", self._key, numbers[0])
        except OSError, AssertionError:
            if link := self._links.pop(self._place, None):
                link.close()
            hosts = list(self._cluster.hosts)
            self._place = hosts[next(self._turns) % len(hosts)].nodes[0]
            raise
        if reply.startswith(b"-MOVED"):
            self._place = reply.split()[2].decode()
        elif reply.startswith(b":"):
            yield numbers[0]
        else:
            self._refusals.append(reply)


class Life:
    """The cluster, its clients, and the steps."""

    def __init__(self, given: argparse.Namespace, replicas: int, folder: Path, stack: ExitStack) -> None:
        self.given, self.stack = given, stack
        self.network = stack.enter_context(Containers(7))
        self.cluster = stack.enter_context(Launched(folder, replicas))
        stack.enter_context(self.network.reach())
        self.numbers: dict[LaunchedHost, int] = {}
        self.writers: dict[str, Writer] = {}
        self.stops: list[tuple[float, float]] = []  #: when each planned stop of this step began and ended
        self.keys = 0
        self.dice = random.Random(f"{given.seed}/{replicas}")
        self.refusals: list[bytes] = []  #: the errors that the probes have got, except for redirections
        self.errors: Counter[bytes] = Counter()  #: those during the add-host or remove-host of this step

    def add_host(self) -> LaunchedHost:
        number = len(self.numbers)
        lines = f"cluster-node-timeout {self.given.timeout * 1000}\navailability-zone zone{number}\n"
        lines += f"min-replicas-to-write {self.cluster.replicas - 1}\nmaxmemory 400mb\nrepl-backlog-size 16mb\n"
        host = self.cluster.add_host(self.network.address(number), lines, self.network.within(number))
        self.numbers[host] = number
        return host

    def client(self, timeout: float = 30) -> redis.RedisCluster:
        cluster = self.cluster
        files = {"ssl_ca_certs": "ca.crt", "ssl_certfile": "client.crt", "ssl_keyfile": "client.key"}
        tls = {name: str(cluster.folder / file) for name, file in files.items()} | {"ssl_check_hostname": False}
        seeds = [ClusterNode(host.ip, cluster.port) for host in cluster.hosts]
        login = {"username": APP[0], "password": APP[1]}
        return redis.RedisCluster(startup_nodes=seeds, ssl=True, socket_timeout=timeout, **login, **tls)

    def change(self, verb: str, *words: object) -> None:
        self.cluster.admin(verb, self.cluster.seed, *words, "--yes")

    def change_hosts(self, *words: str, leaving: LaunchedHost | None = None) -> None:
        """Run add-host or remove-host, kill it at a random moment, and run it again."""
        cluster, command = self.cluster, self.cluster.admin_words(*words, "--yes")
        steps = json.loads(cluster.admin(*words, "--dry-run", "--json"))["steps"]
        self.refusals.clear()
        with cluster.begin(*command) as first:
            done, said = self.dice.randrange(1, len(steps) - 1), ""
            while said.count("Done: ") < done:
                line = first.stdout.readline()
                assert line, said
                said += line
            time.sleep(self.dice.uniform(0, 0.3))
        print(f"{words[0]} was killed after {done} of {len(steps)} steps", flush=True)
        cluster.run(*command)
        if leaving is not None:
            leaving.kill()
            cluster.hosts.remove(leaving)
        self.errors = Counter(self.refusals)
        said = cluster.admin("check", cluster.seed, "--data")
        assert said.count("warning") == said.count("keeps its data from before a full sync"), said
        assert [cluster.primaries_on(host) for host in cluster.hosts] == [1] * len(cluster.hosts)

    def take_place_of(self, old: LaunchedHost) -> None:
        self.cluster.start(new := self.add_host())
        self.change_hosts("add-host", *new.nodes, self.cluster.seed, "--replace", old.ip, leaving=old)

    def stop(self, host: LaunchedHost) -> None:
        """Stop a host as planned, and wait until the others have counted it as failed."""
        began = time.monotonic()
        host.stop()
        time.sleep(2 * self.given.timeout)
        self.stops.append((began, time.monotonic()))

    def fill(self) -> None:
        """Write strings, hashes, sorted sets, streams and JSON, and a tenth of the size in one hash."""

        def text(size: int) -> str:
            return random.randbytes(size // 2).hex()

        with self.client() as client:
            for megabyte in range(self.given.megabytes):
                pipe = client.pipeline()
                for n in range(megabyte * 150, megabyte * 150 + 150):
                    pipe.set(f"data:s{n}", text(3000), ex=86400 if n % 2 else None)
                    pipe.hset(f"data:h{n}", mapping={field: text(200) for field in range(8)})
                    pipe.zadd(f"data:z{n}", {text(30): score for score in range(10)})
                    pipe.xadd(f"data:x{n}", {"f": text(100)})
                    pipe.execute_command("JSON.SET", f"data:j{n}", "$", f'{{"a": "{text(300)}"}}')
                pipe.hset(f"data:large{TAGS[0]}", mapping={text(16): text(80) for _ in range(1000)}).execute()
        self.keys = self.given.megabytes * 750 + 1

    # ---- the steps

    def create(self) -> None:
        def append(key: str, client: redis.RedisCluster, numbers: range) -> Iterator[int]:
            with suppress(redis.RedisError, redis.exceptions.RedisClusterException):
                client.rpush(key, numbers[0])
                yield numbers[0]

        cluster = self.cluster
        cluster.start(*[self.add_host() for _ in range(3)])
        cluster.create()
        self.fill()
        for key in (f"probe{tag}" for tag in TAGS):
            self.writers[key] = Writer(nullcontext, Probe(cluster, key, self.refusals).write, pause=0.02)
        for key in (f"redis-py{tag}" for tag in TAGS[::2]):
            self.writers[key] = Writer(partial(self.client, 3), partial(append, key), pause=0.25)
        for writer in self.writers.values():
            self.stack.enter_context(writer)

    def reboot(self) -> None:
        for host in self.cluster.hosts:
            self.stop(host)
            self.cluster.start(host)
            self.cluster.wait_until_healthy()

    def kill(self) -> None:
        host = max(self.cluster.hosts, key=self.cluster.primaries_on)
        host.kill()
        time.sleep(5 * self.given.timeout)
        self.cluster.start(host)

    def cut(self) -> None:
        number = self.numbers[max(self.cluster.hosts, key=self.cluster.primaries_on)]
        self.network.plug(number, False)
        time.sleep(5 * self.given.timeout)
        self.network.plug(number, True)

    def spread(self) -> None:
        self.change("failover", "--spread")
        assert [self.cluster.primaries_on(host) for host in self.cluster.hosts] == [1, 1, 1]

    def launcher(self) -> None:
        """Kill a launcher, and stop the nodes that it has left behind."""
        host = self.cluster.hosts[1]
        host.launcher.kill()
        host.launcher.wait()
        self.cluster.run("shardkv-admin", "down", "--dir", host.folder)
        self.cluster.start(host)

    def grow(self) -> None:
        self.cluster.start(new := self.add_host())
        self.change_hosts("add-host", *new.nodes, self.cluster.seed)

    def replace(self) -> None:
        self.take_place_of(self.cluster.hosts[1])

    def lose(self) -> None:
        """Replace a host that has died."""
        (old := self.cluster.hosts[1]).kill()
        for writer in 2 * list(self.writers.values()):  # the first acknowledgement may have been on its way
            writer.goes_on()
        self.take_place_of(old)

    def backup(self) -> None:
        self.change("backup", "saved", "--timeout", 60)

    def shrink(self) -> None:
        old = self.cluster.hosts[0]
        self.change_hosts("remove-host", self.cluster.seed, old.ip, leaving=old)

    def restore(self) -> None:
        with self.client() as client:
            client.unlink(*client.keys("data:[hjl]*", target_nodes=client.PRIMARIES))
        self.change("restore", "saved", "--timeout", 60)

    def rotate(self) -> None:
        """Change the password, the secret and the nodes' authority."""
        cluster, password, secret = self.cluster, self.cluster.password, self.cluster.secret
        set_everywhere = partial(cluster.admin, "call", cluster.seed, "config", "set")
        cluster.admin("config", cluster.seed, "setuser", "default", ">second-password")
        cluster.password, cluster.secret = "second-password", "second-secret"
        cluster.admin("config", cluster.seed, "setuser", "default", f"<{password}")
        set_everywhere("cluster-auth-secret-accepted", cluster.secret)
        set_everywhere("cluster-auth-secret", cluster.secret, "cluster-auth-secret-accepted", secret)
        set_everywhere("cluster-auth-secret-accepted", "")
        for renew in (cluster.trust_new_authority, partial(cluster.issue_certificates, ["node"])):
            renew()
            set_everywhere("tls-cert-file", cluster.folder / "node.crt")

    def power(self) -> None:
        for host in self.cluster.hosts:
            host.kill()
        self.cluster.start(*reversed(self.cluster.hosts))

    def compare(self) -> None:
        for verb, *words in (["check", "--data"], ["status"], ["top", "--once"]):
            self.cluster.admin(verb, self.cluster.seed, *words)

    # ---- the verdict

    def longest_pause(self, since: float, until: float) -> float:
        return max(self.writers[f"probe{tag}"].longest_pause(since, until) for tag in TAGS)

    def take(self, step: Callable[[], None], timeouts: float) -> list[str]:
        """Take a step that may pause writes for so many node timeouts, print its line, and return what went wrong."""
        cluster, began, self.stops = self.cluster, time.monotonic(), []
        self.errors.clear()
        step()
        began = began if step != self.create else time.monotonic()
        said = cluster.wait_until_healthy()
        for writer in self.writers.values():
            writer.goes_on()
        pause, planned = self.longest_pause(began, time.monotonic()), [self.longest_pause(*stop) for stop in self.stops]
        acknowledged = {key: set(writer.numbers) for key, writer in self.writers.items()}
        with self.client() as client:
            lost = sum(len(sent - set(map(int, client.lrange(key, 0, -1)))) for key, sent in acknowledged.items())
            keys = len(client.keys("data:*", target_nodes=client.PRIMARIES))
        print(
            f"{step.__name__:9} lost {lost} of {sum(map(len, acknowledged.values()))} writes, longest pause "
            f"{pause:.2f} s, primaries {'+'.join(str(cluster.primaries_on(host)) for host in cluster.hosts)}"
            + "".join(f", planned stop {seconds:.2f} s" for seconds in planned),
            flush=True,
        )
        shards = cluster.shards()
        apart = all(
            len({node.split(":")[0] for node in shard}) == len(shard) == cluster.replicas + 1 for shard in shards
        )
        wrong = {
            f"{lost} acknowledged writes are lost": lost,
            f"{keys} of {self.keys} keys are left": keys != self.keys,
            f"writes paused for {pause:.2f} s": pause > timeouts * self.given.timeout,
            f"a planned stop paused writes for over {PLANNED_PAUSE} s": max(planned, default=0) > PLANNED_PAUSE,
            f"check says: {said[said.find('warning') :]}": "warning: losing" in said,
            f"clients got errors: {dict(self.errors)}": self.errors,
            f"the shards are {shards}": not apart,
        }
        return [f"{step.__name__} with {cluster.replicas} replica(s): {text}" for text, holds in wrong.items() if holds]


STEPS: Final = "reboot,kill,cut,spread,launcher,grow,replace,lose,backup,shrink,restore,rotate,power,compare"
#: The node timeouts for which a failure may pause writes. Any other step must take less than one.
FAILURES: Final = {"kill": 3, "cut": 3, "lose": 3, "power": 15}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--replicas", type=int, choices=(1, 2), help="default: one run with each")
    parser.add_argument("--megabytes", type=int, default=100)
    parser.add_argument("--timeout", type=int, default=4, help="cluster-node-timeout in seconds")
    parser.add_argument("--only", default=STEPS, help="default: %(default)s")
    parser.add_argument("--keep", type=Path, help="a new folder that keeps the nodes' files")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="of the moments of the kills")
    given, faults = parser.parse_args(), []
    print(f"--seed {given.seed}", flush=True)
    if reason := why_not():
        sys.exit(f"This run {reason}")
    logging.getLogger("redis").setLevel(logging.CRITICAL)  # it reports every node that is down
    redis_tools.put_on_path()
    signal.signal(signal.SIGINT, signal.default_int_handler)  # children would inherit that a shell ignores it
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    for replicas in [given.replicas] if given.replicas else [1, 2]:
        print(f"With {replicas} replica(s):", flush=True)
        with ExitStack() as stack:
            folder = Path(given.keep or stack.enter_context(tempfile.TemporaryDirectory()), str(replicas)).absolute()
            folder.mkdir(parents=True)
            life = Life(given, replicas, folder, stack)
            for name in ("create", *given.only.split(",")):
                faults += life.take(getattr(life, name), FAILURES.get(name, 0.9))
    sys.exit("\n".join(faults) or None)


if __name__ == "__main__":
    main()
