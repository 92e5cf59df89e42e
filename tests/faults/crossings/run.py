"""A cluster beside its model: writes to both, and compares them."""

from contextlib import ExitStack
from random import Random

import shardkv
from shardkv.config import Config, cmdline
from shardkv.engine.modules.tables import load_config
from shardkv.keyspace.slots import key_slot
from tests.support.engine_client import EngineClient, decode
from tests.support.processes import shows_crash, wait_for
from tests.support.replication import replication
from tests.support.wire import Client
from tests.support.wire_replies import Refusal

from .workload import DEFINITIONS, FAR, KINDS, QUERIES, RULE, TAGS, Workload

#: Seconds for anything that the cluster has to do by itself.
PATIENCE = 60
#: No node is replaced for being slow: that could lose writes, as replication is asynchronous. Nor does a
#: planned failover stop waiting for one.
OPTIONS = {
    "cluster_node_timeout": 30_000,
    "cluster_manual_failover_timeout": 30_000,
    "appendonly": True,
    "search_timeout": 0,
}
_BATCH = """local replies, at = {}, 1
while at <= #ARGV do
  local reply = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
  replies[#replies + 1] = type(reply) == 'table' and reply.err and 'error' or 'done'
  at = at + ARGV[at] + 1
end
return replies"""
_LIBRARY = f"#!lua name=crossings\nredis.register_function('batch', function(KEYS, ARGV)\n{_BATCH}\nend)"
MODES = ("plain", "plain", "multi", "eval", "fcall")


class Run:
    """Three shards with a replica each, and the model."""

    def __init__(self, seed):
        self.rng = Random(seed)
        self.workload = Workload(self.rng)
        self.model = EngineClient(config=_model_config())
        self.cluster = shardkv.Cluster(shards=3, replicas=1, **OPTIONS)
        self.writes = 0
        self.entry = None  #: the node that gets all requests, if it is a proxy
        self._clients = {}
        self._owners = {}

    def __enter__(self):
        with ExitStack() as starting:
            starting.enter_context(self.cluster)
            self.model("FUNCTION", "LOAD", _LIBRARY)
            for node in self.primaries:
                node.request("FUNCTION", "LOAD", _LIBRARY)
            for template in DEFINITIONS[:2]:
                self.define(template)
            self.churn(150)
            starting.pop_all()
        return self

    def __exit__(self, *_):
        for client in self._clients.values():
            client.close()
        self.cluster.stop()

    # ---- nodes

    @property
    def running(self):
        """The nodes that are up."""
        return [node for node in self.cluster.nodes if not node.ended]

    @property
    def primaries(self):
        """The running primaries."""
        return [node for node in self.running if node.is_primary]

    def replica_of(self, primary):
        """A running replica."""
        return next(node for node in self.running if node.request("ROLE")[:3] == ["slave", primary.host, primary.port])

    def client(self, node):
        """A connection to the node's current process."""
        if (node, node.pid) not in self._clients:
            self._clients[node, node.pid] = Client(node.host, node.port, timeout=PATIENCE)
        return self._clients[node, node.pid]

    def settle(self):
        """Wait until the nodes agree and the replicas have every write."""
        self.cluster.wait_until_ok(PATIENCE)
        for node in self.running:
            if (role := node.request("ROLE"))[0] == "slave":
                offset = int(replication(self.client(self._at(role[2])))["master_repl_offset"])
                wait_for(lambda node=node, offset=offset: node.request("ROLE")[4] >= offset, PATIENCE, f"{node} syncs")

    def _at(self, port):
        return next(node for node in self.cluster.nodes if node.port == port)

    # ---- writes

    def churn(self, batches, tags=TAGS, *, replaces=True, open_slot=False):
        """Random batches of writes. In an ``open_slot`` they come singly, since scripts and transactions may fail
        halfway there."""
        for _ in range(batches):
            tag, mode = self.rng.choice(tags), "plain" if open_slot else self.rng.choice(MODES)
            batch = [words for _ in range(4) for words in self.workload.write(tag, replaces=replaces)]
            for requests in _units(batch, mode, tag):
                self._write(requests, tag, may_be_refused=open_slot)
            self.writes += len(batch)

    def add_rule(self, tag):
        """Make sure that the slot of a tag has a compaction rule."""
        self._write([["MULTI"], *self.workload.requests(RULE, f"series:{{{tag}}}:0"), ["EXEC"]], tag)

    def define(self, template=None):
        """Change an index or a dictionary through any primary."""
        [words] = self.workload.requests(template or self.rng.choice(DEFINITIONS))
        got = self.client(self.entry or self.rng.choice(self.primaries))(*words)
        assert got == decode(self.model.raw(*words)), words

    def _write(self, requests, tag, *, may_be_refused=False):
        replies = []
        wait_for(lambda: replies.append(self._try(requests, tag)) or replies[-1], PATIENCE, f"a node takes {requests}")
        if not (may_be_refused and _code(replies[-1]) == "TRYAGAIN"):
            assert replies[-1] == [decode(self.model.raw(*words)) for words in requests], (requests, replies[-1])

    def _try(self, requests, tag):
        """The replies, after at most one ASK; None if the requests have to be sent again."""
        node = self.entry or self._owners.get(tag)
        replies = self.client(node if node and not node.ended else self.running[0]).pipeline(requests)
        if _code(replies) == "ASK":
            replies = self.client(self._redirection(replies)).pipeline([["ASKING"], *requests])[1:]
        if _code(replies) == "MOVED":
            self._owners[tag] = self._redirection(replies)
        return None if _code(replies) in ("MOVED", "CLUSTERDOWN", "LOADING", "NOREPLICAS") else replies

    def _redirection(self, replies):
        return self._at(int(next(reply for reply in replies if isinstance(reply, Refusal)).text.rpartition(":")[2]))

    # ---- comparing

    def check(self):
        """Every node holds exactly the model's keys of its shard, and answers queries as the model does."""
        self.settle()
        for primary in self.primaries:
            line = primary.line()
            keys = sorted(key for key in self.model("KEYS", "*") if line.has(key_slot(key.encode())))
            for node in (primary, self.replica_of(primary)):
                self._check_keys(node, keys)
                assert node.request("FUNCTION", "LIST") == self.model("FUNCTION", "LIST"), node
        node = self.rng.choice(self.primaries)
        wait_for(lambda: not any(_is_indexing(node, index) for index in node.request("FT._LIST")), PATIENCE)
        for [words] in map(self.workload.requests, QUERIES):
            reply = self.client(node)(*words)
            assert _unordered(reply) == _unordered(decode(self.model.raw(*words))), (words, reply)
        for node in self.cluster.nodes:
            assert not shows_crash(node.log), node.log
            assert "== CRITICAL ==" not in node.log, node.log

    def _check_keys(self, node, keys):
        def stored():
            """Hidden keys count too; they are deleted in the background."""
            return sum(map(node.request, *zip(*counts, strict=True), strict=False)) == len(keys)

        counts = [("CLUSTER", "COUNTKEYSINSLOT", key_slot(tag.encode())) for tag in TAGS]
        wait_for(stored, PATIENCE, f"{node} holds {len(keys)} keys")
        assert sorted(node.request("KEYS", "*")) == keys, node
        reads = [["DEBUG", "DIGEST-VALUE", key] for key in keys] + [["BLESS", "GET", key] for key in keys]
        for key in keys:
            for template in KINDS[key.partition(":")[0]].reads:
                reads += self.workload.requests(template, key)
        with Client(node.host, node.port, timeout=PATIENCE) as client:
            client.must("READONLY")
            for words, reply in zip(reads, client.pipeline(reads), strict=True):
                assert reply == decode(self.model.raw(*words)), (node, words, reply)
            for key, at in zip(keys, client.pipeline([["PEXPIRETIME", key] for key in keys]), strict=True):
                # MIGRATE sends the time that is left, so an expiry may move a little.
                assert (abs(at - FAR) < 1000 * PATIENCE) == (self.model("PEXPIRETIME", key) == FAR), (node, key)


def _model_config() -> Config:
    return load_config(cmdline.parse(["--enable-debug-command", "yes"]).lines)


def _units(batch, mode, tag):
    """A batch as the lists of requests that must reach one node together."""
    if mode == "plain":
        return [[words] for words in batch]
    if mode == "multi":
        return [[["MULTI"], *batch, ["EXEC"]]]
    arguments = [word for words in batch for word in (len(words), *words)]
    return [[[*(("EVAL", _BATCH) if mode == "eval" else ("FCALL", "batch")), 1, tag, *arguments]]]


def _code(replies):
    return next((reply.code for reply in replies if isinstance(reply, Refusal)), "")


def _unordered(reply):
    return sorted(reply, key=str) if isinstance(reply, list) else reply


def _is_indexing(node, index):
    info = node.request("FT.INFO", index)
    return bool(float(info[info.index("indexing") + 1]))
