"""What happens to the cluster while it is written to. Each function under ``@scene`` is one case, and leaves three
shards with a replica each."""

import tempfile

from shardkv_cli.survey.view import parse_info

from shardkv.keyspace.slots import key_slot
from tests.support.backup_clusters import admin
from tests.support.processes import wait_for

from .run import PATIENCE
from .workload import KINDS, TAGS

SCENES = {}


def scene(function):
    """Add a scene."""
    SCENES[function.__name__] = function
    return function


def _info(node, section):
    return parse_info(node.request("INFO", section))


def _is_idle(node):
    facts = _info(node, "persistence")
    return all(facts[f"aof_rewrite_{state}"] == "0" for state in ("in_progress", "scheduled"))


def _crash(run, primary):
    """Kill a primary, and have its replica take over without waiting for the node timeout. Returns the replica."""
    run.settle()
    successor = run.replica_of(primary)
    primary.kill()
    successor.request("CLUSTER", "FAILOVER", "FORCE")
    run.cluster.wait_until_ok(PATIENCE)
    return successor


def _rejoin(run, node):
    node.restart()
    wait_for(lambda: not node.is_primary, PATIENCE, f"{node} is a replica")


def _choose_move(run):
    """A tag, its slot, its owner and another primary."""
    tag = run.rng.choice(TAGS)
    source = run.cluster.primary_of(tag)
    return tag, key_slot(tag.encode()), source, run.rng.choice([node for node in run.primaries if node is not source])


def _state(source):
    job = source.request("CLUSTER", "GETSLOTMIGRATIONS")[0]
    return job[job.index("state") + 1]


def _begin_migration(run, *, replaces=True):
    """An atomic migration that is held before its handover, with writes to its slot."""
    tag, slot, source, target = _choose_move(run)
    run.add_rule(tag)
    source.request("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)
    source.request("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.id)
    wait_for(lambda: _state(source) == "streaming", PATIENCE)
    run.churn(20, [tag], replaces=replaces)
    return tag, source, target


def _end_migration(run, tag, source, result):
    source.request("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 0)
    run.churn(5, [tag], replaces=False)
    wait_for(lambda: _state(source) == result, PATIENCE, f"the migration ends with {result}")


@scene
def restart_from_aof(run):
    """A replica crashes after a rewrite, starts from its files and syncs again."""
    node = run.replica_of(run.rng.choice(run.primaries))
    node.config["aof-use-rdb-preamble"] = run.rng.choice(["yes", "no"])
    wait_for(lambda: _is_idle(node), PATIENCE)
    node.request("BGREWRITEAOF")
    run.churn(20)
    node.kill()
    run.churn(10)
    run.define()
    node.restart()


@scene
def reload(run):
    """Every primary loads its own snapshot or rewritten AOF."""
    for node in run.primaries:
        wait_for(lambda node=node: _is_idle(node), PATIENCE)
        node.config["aof-use-rdb-preamble"] = run.rng.choice(["yes", "no"])
        node.request("BGREWRITEAOF")
        run.churn(5)
        wait_for(lambda node=node: _is_idle(node), PATIENCE)
        node.request("DEBUG", run.rng.choice(["RELOAD", "LOADAOF"]))


@scene
def planned_failover(run):
    """CLUSTER FAILOVER under writes."""
    successor = run.replica_of(run.rng.choice(run.primaries))
    successor.request("CLUSTER", "FAILOVER")
    wait_for(lambda: run.churn(1) or successor.is_primary, PATIENCE, f"{successor} takes over")


@scene
def primary_crashes(run):
    """Keys and definitions change while the former primary is down."""
    primary = run.rng.choice(run.primaries)
    _crash(run, primary)
    run.churn(20)
    run.define()
    _rejoin(run, primary)


@scene
def atomic_migration(run, *, replaces=False):
    """Keys and definitions change while a slot moves. A key that is replaced is sent again, which would hide a missed
    change."""
    tag, source, _ = _begin_migration(run, replaces=replaces)
    run.define()
    _end_migration(run, tag, source, "success")


@scene
def migration_loses_its_target(run):
    """The slot stays on the source, and can be moved to the target's successor."""
    tag, source, target = _begin_migration(run)
    successor = _crash(run, target)
    _end_migration(run, tag, source, "failed")
    _rejoin(run, target)
    run.check()
    run.cluster.reshard(tag, successor)


@scene
def migration_loses_its_source(run):
    """The slot stays with the source's successor."""
    tag, source, _ = _begin_migration(run)
    _crash(run, source)
    run.churn(10, [tag])
    _rejoin(run, source)


@scene
def migration_key_by_key(run):
    """MIGRATE moves the keys in random order, with writes in between."""
    tag, slot, source, target = _choose_move(run)
    run.add_rule(tag)
    target.request("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
    source.request("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)
    while keys := sorted(source.request("CLUSTER", "GETKEYSINSLOT", slot, 999)):
        some = run.rng.sample(keys, min(len(keys), 4))
        source.request("MIGRATE", target.host, target.port, "", 0, 1000 * PATIENCE, "KEYS", *some)
        run.churn(4, [tag], replaces=False, open_slot=True)  # a suspended rule needs its source to catch up
    for node in (target, source):
        node.request("CLUSTER", "SETSLOT", slot, "NODE", target.id)


@scene
def eviction(run):
    """A primary evicts some of its keys, and the model deletes the same."""
    node = run.cluster.primary_of(run.rng.choice(TAGS))
    before = set(node.request("KEYS", "*"))
    node.config["maxmemory-policy"] = run.rng.choice(["allkeys-random", "allkeys-lru", "allkeys-lfu"])
    node.config["maxmemory"] = 1 << 30
    limit = int(_info(node, "memory")["used_memory"])
    while node.request("DBSIZE") == len(before) > 0:
        limit -= 2000
        node.config["maxmemory"] = limit
    node.request("CONFIG", "SET", "maxmemory", 0, "maxmemory-policy", "noeviction")
    for key in before - set(node.request("KEYS", "*")):
        assert run.model("BLESS", "GET", key) == [], key
        run.model("DEL", key)


@scene
def expiry(run):
    """Keys and set members expire without being accessed."""
    keys = sorted(run.model("KEYS", "*"))
    for key in run.rng.sample(keys, len(keys) // 10):
        run.cluster.primary_of(key).request("PEXPIRE", key, 1)
        run.model("DEL", key)
    for key in run.model("KEYS", "timed-set:*"):
        member = min(run.model("SMEMBERS", key))
        node = run.cluster.primary_of(key)
        node.request("SPEXPIRE", key, 1, "MEMBERS", 1, member)
        run.model("SREM", key, member)
        digest = "DEBUG", "DIGEST-VALUE", key
        wait_for(lambda node=node, digest=digest: node.request(*digest) == run.model(*digest), PATIENCE)
    run.check()


@scene
def backup_during_migration(run):
    """The restored backup is the model, although the target held outdated copies."""
    tag, source, _ = _begin_migration(run)
    with tempfile.TemporaryDirectory() as folder:
        words = f"{source.host}:{source.port}", folder, "--yes"
        assert (result := admin("backup", *words)).exit_code == 0, result.output
        source.request("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 0)
        wait_for(lambda: _state(source) == "success", PATIENCE)
        run.settle()
        for node in run.primaries:
            node.request.pipeline([("FLUSHALL",), ("FUNCTION", "FLUSH")])
        assert (result := admin("restore", *words)).exit_code == 0, result.output
    run.churn(5, [tag])


@scene
def proxy(run):
    """One node takes all requests, while a slot moves and a shard fails over."""
    run.entry = run.rng.choice(run.primaries)
    run.entry.config["cluster-proxy"] = "yes"
    atomic_migration(run, replaces=True)
    run.settle()
    planned_failover(run)
    run.entry.config["cluster-proxy"], run.entry = "no", None


@scene
def single_endpoint(run):
    """Writes of all types span shards through any node, while slots move both ways and a shard fails over."""
    for node in run.running:
        node.request("CONFIG", "SET", "cluster-proxy", "yes", "cluster-proxy-cross-slot", "yes")
    run.entry, run.workload.spans = run.rng.choice(run.running), True
    run.churn(30)
    atomic_migration(run, replaces=True)
    run.settle()
    migration_key_by_key(run)
    run.settle()
    planned_failover(run)
    run.churn(10)
    run.entry, run.workload.spans = None, False
    for node in run.running:
        node.request("CONFIG", "SET", "cluster-proxy", "no", "cluster-proxy-cross-slot", "no")


@scene
def quorum(run):
    """A migration and a failover under ``durability quorum``."""
    for node in run.running:
        node.config["durability"] = "quorum"
    for node in run.primaries:
        wait_for(lambda node=node: _info(node, "replication").get("durability_state") == "agreed", PATIENCE)
    atomic_migration(run, replaces=True)
    run.settle()
    planned_failover(run)
    run.settle()
    for node in run.running:
        node.config["durability"] = "local"


def play(run, name):
    """Run a scene between writes, and compare the cluster with the model."""
    run.workload.favourite = run.rng.choice(list(KINDS))
    run.churn(10)
    run.settle()
    SCENES[name](run)
    run.churn(10)
    run.check()
