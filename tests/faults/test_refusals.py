"""Any system call may fail with any documented error. The node survives with its data, logs the reason once, completes
the work when it can, and leaves no partial file."""

import errno
import os
import re
import time
from collections.abc import Callable, Iterator
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any, Final

import pytest
from shardkv_testing import ServerFault

from tests.faults.refusing import FailingNode, copy, info
from tests.support.failing_node import SHORT
from tests.support.oracle import Redis
from tests.support.ports import free_port
from tests.support.processes import Node, OptionValue, wait_for
from tests.support.replication import link_is_up
from tests.support.wire import Client
from tests.support.wire_replies import Refusal

pytestmark = pytest.mark.wire

FULL: Final = (errno.ENOSPC, errno.EDQUOT, errno.EIO)
#: The errors in the manual pages that the environment can cause.
ERRORS: Final[dict[str, tuple[int, ...]]] = {
    "open": (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOSPC, errno.EROFS, errno.EACCES),
    "write": (*FULL, errno.EFBIG, SHORT),
    "read": (errno.EAGAIN,),
    "pipe.write": (errno.EPIPE,),
    "file.read": (errno.EIO,),
    "file.write": FULL,
    "fsync": (*FULL, errno.EROFS),
    "replace": (errno.EROFS, *FULL, errno.EACCES),
    "unlink": (errno.EROFS, errno.EIO, errno.EACCES),
    "mkdir": (errno.EROFS, *FULL),
    "ftruncate": (errno.EIO, errno.EROFS),
    "fstat": (errno.EIO, errno.ENOMEM),
    "stat": (errno.EACCES, errno.ENOMEM),
    "close": (errno.EIO, errno.ENOSPC, errno.EINTR),
    "dup": (errno.EMFILE,),
    "pipe": (errno.EMFILE, errno.ENFILE),
    "pipe2": (errno.EMFILE, errno.ENFILE),
    "fork": (errno.EAGAIN, errno.ENOMEM),
    "waitpid": (errno.ECHILD,),
    "kill": (errno.ESRCH, errno.EPERM),
    "chdir": (errno.EACCES, errno.EIO),
    "chmod": (errno.EROFS,),
    "getaddrinfo": (errno.ENOMEM,),
    "thread": (errno.EAGAIN,),
    "socket": (errno.EMFILE, errno.ENOBUFS, errno.ENOMEM),
    "socket.accept": (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ECONNABORTED, errno.EAGAIN, errno.EPERM),
    "socket.connect": (errno.ECONNREFUSED, errno.ETIMEDOUT, errno.ENETUNREACH, errno.EADDRNOTAVAIL),
    "socket.bind": (errno.EADDRINUSE, errno.EACCES),
    "socket.listen": (errno.EADDRINUSE,),
    "socket.send": (errno.ENOBUFS, errno.ECONNRESET, errno.EPIPE, errno.EAGAIN, SHORT),
    "socket.recv": (errno.ECONNRESET, errno.ENOMEM, errno.ETIMEDOUT, errno.EAGAIN),
    "socket.setsockopt": (errno.EINVAL, errno.ENOMEM),
    "socket.getsockname": (errno.ENOBUFS,),
    "socket.getpeername": (errno.ENOTCONN,),
    "socket.dup": (errno.EMFILE,),
}


Work = Callable[[Node, Client], bool]
"""An operation on a node, which returns whether it succeeded."""


def ended(client: Client, running: str, status: str) -> bool:
    """Wait for a background job and return whether it succeeded."""
    wait_for(lambda: info(client, "persistence")[running] == "0")
    return info(client, "persistence")[status] == "ok"


def save_in_background(node: Node, client: Client) -> bool:
    """BGSAVE and its end."""
    begun = not isinstance(client("BGSAVE"), Refusal)
    return ended(client, "rdb_bgsave_in_progress", "rdb_last_bgsave_status") and begun


def rewrite_the_log(node: Node, client: Client) -> bool:
    """BGREWRITEAOF and its end."""
    begun = not isinstance(client("BGREWRITEAOF"), Refusal)
    return ended(client, "aof_rewrite_in_progress", "aof_last_bgrewrite_status") and begun


def write(node: Node, client: Client) -> bool:
    """Write, and wait until the data must be on disk."""
    done = client("SET", "written", time.time()) == "OK"
    time.sleep(1.2)
    return done and info(client, "persistence")["aof_last_write_status"] == "ok"


def switch_the_log(node: Node, client: Client) -> bool:
    """Switch the AOF off and on."""
    client("CONFIG", "SET", "appendonly", "no")
    begun = client("CONFIG", "SET", "appendonly", "yes") == "OK"
    return ended(client, "aof_rewrite_in_progress", "aof_last_bgrewrite_status") and begun


def move_the_log(node: Node, client: Client) -> bool:
    """Change ``dir`` and back, which moves the AOF."""
    done = True
    for name in ("elsewhere", ""):
        done &= client("CONFIG", "SET", "dir", str(node.folder / name)) == "OK"
        done &= ended(client, "aof_rewrite_in_progress", "aof_last_bgrewrite_status")
    return done


def follow(node: Node, client: Client) -> bool:
    """A full synchronisation, from the replica's side: from a primary that has the same key."""
    with Redis(save="", repl_diskless_sync_delay=0) as primary, primary.client() as other:
        other.must("SET", "k", "v")
        client("REPLICAOF", primary.host, primary.port)
        try:
            wait_for(lambda: link_is_up(client), 3)
        except AssertionError:
            return False
        finally:
            client("REPLICAOF", "NO", "ONE")
    return True


def connect(node: Node, client: Client) -> bool:
    """Connect a client."""
    try:
        with Client(node.host, node.port, timeout=0.5) as other:
            return bool(other("PING") == "PONG")
    except OSError:
        return False


def scrape(node: Node, client: Client) -> bool:
    """Metrics for Prometheus."""
    connection = HTTPConnection(node.host, int(str(node.options["metrics-port"])), timeout=0.5)
    try:
        connection.request("GET", "/metrics")
        return bool(connection.getresponse().status == 200)
    except OSError, HTTPException:
        return False
    finally:
        connection.close()


def change_slots(node: Node, client: Client) -> bool:
    """Changes that must be in nodes.conf before they are announced."""
    with node.client() as other:
        other.send("CLUSTER", "DELSLOTS", 5)
        other.send("CLUSTER", "ADDSLOTS", 5)
        return other.pending(1.0) and other.read() is not None and other.pending(1.0) and other.read() == "OK"


def move_away(node: Node, client: Client) -> bool:
    """MIGRATE to another server."""
    with Redis(save="") as target:
        client("SET", "moving", "x")
        return bool(client("MIGRATE", target.host, target.port, "moving", 0, 500) == "OK")


def debug(node: Node, client: Client) -> bool:
    """A script under the debugger, in a fork."""
    try:
        with Client(node.host, node.port, timeout=1.0) as other:
            other("SCRIPT", "DEBUG", "YES")
            other.send("EVAL", "return 1", 0)
            return not isinstance(other.read(), Refusal)
    except OSError:
        return False


def load_users(node: Node, client: Client) -> bool:
    """ACL LOAD."""
    return bool(client("ACL", "LOAD") == "OK")


def says_ok(*words: str) -> Work:
    """A synchronous command."""
    return lambda node, client: client(*words) == "OK"


#: The scenarios, each with its options for CONFIG SET.
STORIES: Final[dict[str, tuple[Work, dict[str, str]]]] = {
    "SAVE": (says_ok("SAVE"), {}),
    "BGSAVE": (save_in_background, {}),
    "BGREWRITEAOF": (rewrite_the_log, {}),
    "BGREWRITEAOF as commands": (rewrite_the_log, {"aof-use-rdb-preamble": "no"}),
    "appending": (write, {}),
    "appendonly": (switch_the_log, {}),
    "dir": (move_the_log, {}),
    "ACL SAVE": (says_ok("ACL", "SAVE"), {}),
    "ACL LOAD": (load_users, {}),
    "CONFIG REWRITE": (says_ok("CONFIG", "REWRITE"), {}),
    "a replica through a file": (copy, {"repl-diskless-sync": "no"}),
    "a replica through a pipe": (copy, {}),
    "REPLICAOF": (follow, {}),
    "a client": (connect, {}),
    "metrics": (scrape, {}),
    "MIGRATE": (move_away, {}),
    "SCRIPT DEBUG": (debug, {}),
}
#: The calls that fail together without disk space, write permission, descriptors or processes.
SHORTAGES: Final[tuple[tuple[int, dict[str, Any]], ...]] = (
    (errno.ENOSPC, {"changes": True}),
    (errno.EROFS, {"changes": True}),
    (errno.EMFILE, {"calls": ["open", "pipe", "pipe2", "dup", "socket", "socket.accept", "socket.dup"]}),
    (errno.EAGAIN, {"calls": ["fork", "thread"]}),
)


class Trial:
    """Runs an operation with injected failures and collects the problems in ``wrong``."""

    def __init__(self, node: FailingNode, work: Work) -> None:
        self.node = node
        self.work = work
        self.client = node.client()
        self.client.must("SET", "k", "v")
        self.wrong: list[str] = []
        assert self.works()
        self.files = settled_names(node)

    def works(self) -> bool:
        """Run the operation."""
        return self.work(self.node, self.client)

    def sites(self) -> list[str]:
        """The call sites that can fail."""
        sites = self.node.sites_of(self.works)
        return [site for site in sites if self.work is connect or not re.search(SPARED, site)]

    def refuse(self, error: int, **plan: Any) -> None:
        """Run with the failure injected, then without it."""
        node = self.node
        what = f"{errno.errorcode.get(error, 'short')} of {plan.get('site') or plan}"
        rewrites, said = self.count_rewrites(), len(node.log)
        with node.refusing(error, **plan):
            try:
                done = self.works()
            except (OSError, AssertionError) as failure:
                self.wrong.append(f"{what}: {type(failure).__name__} {failure}")
                done = False
        if not self.lives():
            self.wrong.append(f"{what}: the node has exited\n{node.log[said:][-3000:]}")
            self.client.close()
            node.kill()
            node.start()
            self.client = node.client()
            self.client.must("SET", "k", "v")
        told = node.log[said:]
        if "Traceback" in told or "BUG" in told:
            self.wrong.append(f"{what}: {told}")
        lines = [line.split(" ", 6)[-1] for line in told.splitlines() if error != SHORT and os.strerror(error) in line]
        causes = len(lines) if "site" in plan else max(map(lines.count, lines), default=0)
        attempts = max(1 + sum(map(told.count, TRIES)), self.count_rewrites() - rewrites)
        if causes > attempts or (not done and not causes and self.work not in UNTOLD):
            self.wrong.append(f"{what}: {done=}, {causes=}: {told}")
        try:
            wait_for(self.works)
        except (OSError, AssertionError) as failure:
            self.wrong.append(f"{what}: it does not recover: {failure} {node.log[said:]}")
        try:
            wait_for(lambda: names(node) == self.files)
        except AssertionError:
            self.wrong.append(f"{what}: files are {names(node)}, not {self.files}")

    def count_rewrites(self) -> int:
        """How many AOF rewrites the node has begun, including those that failed before they logged their start."""
        return int(info(self.client, "persistence")["aof_rewrites"])

    def lives(self) -> bool:
        """Whether the node serves, with its data."""
        try:
            return not self.node.ended and self.client("GET", "k") == b"v"
        except OSError:
            return False


#: Never failed: the test client's own calls, reads of a file that was just read in full, and internal pipes.
SPARED: Final = (
    r" in clients\.(connections|reading|sending|accepting)\.|^pipe.write in cluster.nodes_file"
    r"|^file.read in \S+ < replication.replica_intake.Intake._load"
)
#: Each of these log lines starts a new attempt, which may fail again.
TRIES: Final = (
    "Creating AOF incr file",
    "Removing the temp incr",
    "Connection with master lost.",
    "Failed trying to load the MASTER",
)
#: Failures that need no log line, because the client gets the error or there is no client to affect.
UNTOLD: Final = (move_the_log, connect, scrape, move_away, debug, load_users)


def names(node: Node) -> list[str]:
    """The files in its folder, ignoring sequence numbers and the base's format. Those change in an AOF rewrite, which
    also follows a failed write."""
    varying = re.compile(r"\d+|(?<=\.base)\.(aof|rdb)")
    return sorted(varying.sub("#", str(path.relative_to(node.folder))) for path in node.folder.rglob("*"))


def settled_names(node: Node) -> list[str]:
    """Like ``names``, once cleanup from earlier work has finished."""
    while True:
        before = names(node)
        time.sleep(SETTLED_SECONDS)
        if names(node) == before:
            return before


@pytest.fixture(scope="module")
def failing(tmp_path_factory: pytest.TempPathFactory) -> Iterator[FailingNode]:
    """A node with an AOF, users, metrics and everything else that the scenarios need."""
    folder = tmp_path_factory.mktemp("node")
    (folder / "elsewhere").mkdir()
    (folder / "users.acl").touch()
    (folder / "redis.conf").write_text("loglevel notice\n")
    node = FailingNode(
        tmp_path_factory.mktemp("control") / "calls",
        dir=str(folder),
        save="",
        appendonly="yes",
        aclfile="users.acl",
        metrics_port=free_port(),
        repl_diskless_sync_delay=0,
        enable_protected_configs="yes",
    )
    with node:
        yield node


#: Files that are unchanged for this long count as settled.
SETTLED_SECONDS: Final = 0.5
#: The representatives in a normal test run. All scenarios with all errors take minutes.
OFTEN: Final = ("BGSAVE", "BGREWRITEAOF")
THOROUGH: Final = bool(os.environ.get("SHARDKV_THOROUGH"))  # each error of each call, not one of them


def refuse_each(node: FailingNode, work: Work) -> None:
    """Let each call that some work needs fail, then all of a kind."""
    trial = Trial(node, work)
    sites = trial.sites()
    print(*sites, sep="\n")
    assert sites
    for turn, site in enumerate(sites):
        errors = ERRORS[site.partition(" ")[0]]
        for error in errors if THOROUGH else [errors[turn % len(errors)]]:
            trial.refuse(error, site=site)
    for error, plan in SHORTAGES:
        trial.refuse(error, **plan)
    trial.client.close()
    assert not trial.wrong, "\n\n".join(trial.wrong)


@pytest.mark.parametrize(
    "name", [name if name in OFTEN else pytest.param(name, marks=pytest.mark.long) for name in STORIES]
)
def test_a_node_survives_every_failing_system_call(name: str, failing: FailingNode) -> None:
    work, options = STORIES[name]
    with failing.client() as client:
        before = {option: client.must("CONFIG", "GET", option) for option in options}
        for option, value in options.items():
            client.must("CONFIG", "SET", option, value)
        try:
            refuse_each(failing, work)
        finally:
            for option, pair in before.items():
                assert isinstance(pair, list)
                client("CONFIG", "SET", option, pair[1])


def test_a_cluster_node_promises_nothing_that_nodes_conf_does_not_take(tmp_path: Path) -> None:
    (tmp_path / "node").mkdir()
    (tmp_path / "node" / "redis.conf").touch()
    options: dict[str, OptionValue] = {"cluster_enabled": "yes", "cluster_require_full_coverage": "no", "save": ""}
    with FailingNode(tmp_path / "control", dir=str(tmp_path / "node"), **options) as node:
        with node.client() as client:
            client.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            wait_for(lambda: client("SET", "k", "v") == "OK")
        refuse_each(node, change_slots)


@pytest.mark.long
@pytest.mark.parametrize("kind", ["log", "snapshot", "cluster"])
def test_a_node_that_cannot_start_says_why_and_leaves_its_files_for_the_next_start(kind: str, tmp_path: Path) -> None:
    """Whatever the system refuses while it starts and stops: it serves its data, or ends with a line that says why."""
    (tmp_path / "node").mkdir()
    (tmp_path / "node" / "redis.conf").write_text("loglevel notice\n")
    kinds: dict[str, dict[str, OptionValue]] = {
        "log": {"appendonly": "yes"},
        "snapshot": {},
        "cluster": {"cluster_enabled": "yes"},
    }
    node = FailingNode(tmp_path / "control", dir=str(tmp_path / "node"), save=(3600, 1), **kinds[kind])
    wrong: list[str] = []

    def serves() -> bool:
        with node, node.client() as client:
            return bool(client("DBSIZE") == 1)

    with node, node.client() as client:
        if kind == "cluster":
            client.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            wait_for(lambda: client("SET", "k", "v") == "OK")
        client.must("SET", "k", "v")
    sites = [site for site in node.sites_of(serves) if not re.search(SPARED, site)]
    print(*sites, sep="\n")
    for turn, site in enumerate(sites):
        errors = ERRORS[site.partition(" ")[0]]
        error = errors[turn % len(errors)]
        what = f"{errno.errorcode.get(error, 'short')} of {site}"
        said = len(node.log)
        try:
            with node.refusing(error, site=site):
                if not serves():
                    wrong.append(f"{what}: it serves without its data")
        except ServerFault:
            if os.strerror(error) not in node.log[said:]:
                wrong.append(f"{what}: it does not say why: {node.log[said:]}")
        if "Traceback" in node.log[said:]:
            wrong.append(f"{what}: {node.log[said:]}")
        if not serves():
            wrong.append(f"{what}: the data are gone")
    assert not wrong, "\n\n".join(wrong)
