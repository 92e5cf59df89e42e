"""The decisions that keep ``shardkv-admin`` from giving up data, as functions of a survey. No sockets."""

from contextlib import asynccontextmanager
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest
import trio
from click.testing import CliRunner
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.admin import main
from shardkv_cli.advice.examination import examine, foreign_replicas, single_copies
from shardkv_cli.advice.recovery_plan import obstacles, plan_shards, require_named
from shardkv_cli.cluster import change_options, forming
from shardkv_cli.cluster.change_options import if_unfinished
from shardkv_cli.cluster.migration.by_key import migrate_keys
from shardkv_cli.commands import fix, members, recover
from shardkv_cli.commands.backup import heads_of
from shardkv_cli.commands.check import document, summary
from shardkv_cli.commands.lost_slots import assign, lost_primaries
from shardkv_cli.exits import Failure, Resumable, Unchanged, Unverified
from shardkv_cli.hosts.change import HostChange
from shardkv_cli.keeping import execution
from shardkv_cli.keeping.assessment import Silence, model_of
from shardkv_cli.keeping.model import Attach, Forget, Release
from shardkv_cli.keeping.planner import Goal, plan
from shardkv_cli.server_texts import reason_in
from shardkv_cli.survey import definitions
from shardkv_cli.survey.copies import why_irreplaceable
from shardkv_cli.survey.reports import SignOfLife
from shardkv_cli.survey.verdicts import Verdict, verdict_on

from shardkv.cluster.failover.position import Position
from shardkv.cluster.phases import Phase, ReasonCode
from shardkv.errors import ReplyError
from tests.unit.diagnoses import SHARD, said
from tests.unit.surveys import but, cluster

TWO_SHARDS = cluster("a1 b1", "c1 d1", spares="e1", voters="a1 b1 e1")
PLACE = Address("a", 1)


def agreed(seen):
    """Give each node that answers the view of the survey."""

    def view_of(node):
        lines = (each.line for each in seen.nodes)
        return tuple(replace(line, flags=(*line.flags, "myself")) if line is node.line else line for line in lines)

    return replace(
        seen, nodes=tuple(node if node.failure else replace(node, view=view_of(node)) for node in seen.nodes)
    )


def without(seen, names, sign=None, flags=("fail",)):
    """These nodes do not answer the tool, and the others have given them these flags."""
    for name in names.split():
        seen = but(seen, name, flags, failure=f"{name} does not answer", sign_of_life=sign)
    return agreed(seen)


def run(monkeypatch, module, surveys, line):
    """Run a command whose surveys are these, with the last one repeated. It fails if it connects to a node."""
    rest = list(surveys)
    survey = AsyncMock(side_effect=lambda *_: rest.pop(0) if rest[1:] else rest[0])
    for each in (module, change_options):
        monkeypatch.setattr(each, "survey", survey)
    monkeypatch.setattr(trio, "open_tcp_stream", Mock(side_effect=AssertionError("it has begun to act")))
    result = CliRunner().invoke(main, [*line.split(), "--yes"], catch_exceptions=False)
    assert result.exit_code == 1, result.output
    return result.output


def connects_to(monkeypatch, module):
    client = AsyncMock()

    @asynccontextmanager
    async def connect(*_):
        yield client

    monkeypatch.setattr(module, "connect", connect)
    return client


# Signs of life


@pytest.mark.parametrize("sign", SignOfLife)
def test_a_node_with_a_sign_of_life_is_not_called_lost_or_given_up(sign):
    alone, beside_a_lost_one = without(SHARD, "a1 b1", sign), without(without(SHARD, "a1", sign), "b1")
    for seen in (alone, beside_a_lost_one):
        remedies = [problem["remedy"] for problem in document(seen, examine(seen))["problems"]]
        assert "this tool cannot ask the host" in said(seen)
        assert "shardkv-admin" not in " ".join([said(seen), *remedies])
        with pytest.raises(Unchanged, match=r"a node that runs is not given up.*stop that node"):
            require_named(seen, {"a", "b"})
    assert "unreachable" not in said(alone)
    for seen in (without(TWO_SHARDS, "c1 d1", sign), without(without(TWO_SHARDS, "c1"), "d1", sign)):
        with pytest.raises(Unchanged, match="a node that runs is not given up"):
            lost_primaries(seen)


def test_a_silent_node_can_be_given_up():
    seen = without(SHARD, "a1 b1")
    assert said(seen).endswith("shardkv-admin recover a:1 --give-up a --give-up b")
    require_named(seen, {"a", "b"})
    assert not list(obstacles(seen))
    assert [node.line.id for node in lost_primaries(without(TWO_SHARDS, "c1 d1"))] == ["c1"]


#: The replica d1 of a shard with three copies does not answer. e1 is the only node of its shard, and has no vote.
FIVE = cluster("a1 b1 d1", "e1", spares="c1 f1", voters="a1 b1 c1")


def still_heard_by(voter, seen):
    return but(seen, voter, view=next(node.view for node in agreed(FIVE).nodes if node.line.id == voter))


#: How a node can be absent, and the verdict on it.
ABSENCES = {
    "silent": (lambda name: without(FIVE, name), Verdict.LOST),
    "with a new node at its address": (
        lambda name: but(without(FIVE, name, flags=("noaddr",)), name, is_address_taken=True),
        Verdict.REINSTALLED,
    ),
    "just fallen silent": (lambda name: without(FIVE, name, flags=()), Verdict.MAY_RUN),
    "heard by one voter": (lambda name: still_heard_by("c1", without(FIVE, name)), Verdict.MAY_RUN),
    "with a new node at its address, but heard by one voter": (
        lambda name: still_heard_by("c1", but(without(FIVE, name), name, is_address_taken=True)),
        Verdict.MAY_RUN,
    ),
    **{sign.name: (lambda name, sign=sign: without(FIVE, name, sign), Verdict.MAY_RUN) for sign in SignOfLife},
}


def succeeds(call):
    try:
        return bool(call())
    except Unchanged:
        return False


@pytest.mark.parametrize("absence", ABSENCES)
def test_all_five_commands_give_up_the_same_nodes(absence):
    make, verdict = ABSENCES[absence]
    seen, without_a_shard = make("d1"), make("e1")
    change = HostChange(PLACE, [], "d", Access(), 1)
    change._leaving = {"d1"}
    keepers_steps, _ = plan(model_of(seen, Silence(0).failed(seen, 0)), Goal(2, 0))
    gives_up = {
        "check": "shardkv-admin" in said(seen),
        "recover": succeeds(lambda: require_named(seen, {"d"}) or not any(obstacles(seen))),
        "fix": succeeds(lambda: lost_primaries(without_a_shard)),
        "remove-host": change._lost(seen) == {"d1"} and not change._obstacle(seen),
        "keeper": any(isinstance(step, Forget) for step in keepers_steps),
    }
    assert verdict_on(seen, next(node for node in seen.nodes if node.failure)) is verdict
    assert gives_up == dict.fromkeys(gives_up, verdict.is_lost)


@pytest.mark.parametrize("sign", SignOfLife)
def test_a_replica_that_has_failed_is_replaced_although_it_may_run(sign):
    seen = without(cluster("a1 b1", spares="c1 d1 e1", voters="a1 d1 e1"), "b1", sign)
    steps, _ = plan(model_of(seen, Silence(0).failed(seen, 0)), Goal(1, 1))
    assert [str(step) for step in steps] == ["c:1 becomes a replica of a:1"]
    assert not HostChange(PLACE, [Address("f", 1)], None, Access(), 1)._obstacle(seen)


def test_a_node_that_one_voter_still_hears_is_not_called_lost():
    seen = but(without(SHARD, "c1"), "b1", view=agreed(SHARD).nodes[1].view)
    assert "which may be running" in said(seen)
    assert "shardkv-admin" not in said(seen)


def test_an_expired_certificate_has_its_own_advice():
    assert "Next:  renew the certificate" in said(without(SHARD, "a1 b1", SignOfLife.EXPIRED_CERTIFICATE))


@pytest.mark.parametrize(
    ("has_copy", "advised"), [(True, "CLUSTER FAILOVER TAKEOVER"), (False, "replicate a:1 d:1 a:1")]
)
def test_only_a_replica_with_a_copy_is_advised_to_replace_a_rolled_back_primary(has_copy, advised):
    seen = agreed(but(TWO_SHARDS, "d1", has_rolled_back_primary=True, has_data_of_another_shard=not has_copy))
    assert said(seen).endswith(advised)


# recover and fix


@pytest.mark.parametrize(("stale", "is_refused"), [("b1", True), ("d1", True), ("g1", False)])
def test_fix_refuses_only_the_repairs_that_rest_on_a_node_with_outdated_files(stale, is_refused):
    seen = agreed(but(cluster("a1 b1", "c1 d1", "f1 g1"), stale, refuses_full_sync=True))
    move = fix.Repair("finish", 0, *(node for node in seen.nodes if node.line.id in ("a1", "c1")))
    assert succeeds(lambda: not fix._require_current_files(seen, [move], concerns_all=False)) != is_refused
    assert not succeeds(lambda: not fix._require_current_files(seen, [fix.Repair("assign", 0)], concerns_all=False))
    fix._require_current_files(seen, [], concerns_all=False)


@pytest.mark.parametrize(
    ("surveys", "hosts", "refusal"),
    [
        ([without(SHARD, "b1 c1")], "b", "nodes of c do not answer"),
        ([without(SHARD, "c1")], "bc", "all nodes of b answer"),
        ([agreed(SHARD)], "z", "all nodes of the cluster answer"),
        ([without(SHARD, "b1 c1", flags=())], "bc", "does not count node b1 of b as failed"),
        ([without(but(SHARD, "a1", phase=Phase.LOADING), "b1 c1")], "bc", "a:1 is loading its data"),
        ([without(but(SHARD, "a1", nodes_conf_error="full"), "b1 c1")], "bc", "cannot write its nodes.conf: full"),
        ([without(TWO_SHARDS, "c1 d1")], "cd", "1 shard(s) have no copy left"),
        ([without(cluster("a1 b1 b2"), names) for names in ("b1", "b1 b2")], "b", "since the plan was made"),
    ],
)
def test_recover_refuses_before_its_first_step(monkeypatch, surveys, hosts, refusal):
    line = "recover a:1 --wait 0.01" + "".join(f" --give-up {host}" for host in hosts)
    output = run(monkeypatch, recover, surveys, line)
    assert refusal in output
    assert "nothing was changed" in output


def test_recover_continues_from_a_replica_that_is_ahead_of_its_restarted_primary():
    seen = but(without(SHARD, "c1"), "a1", phase=Phase.COMPARING, keys=1, last_write=Position(1, 5, term=1))
    for offset, best in ((4, "a1"), (6, "b1")):
        [shard] = plan_shards(but(seen, "b1", keys=1, last_write=Position(1, offset, term=1)))
        assert (shard.best.line.id, shard.may_lose_writes) == (best, True)


@pytest.mark.parametrize(
    ("surveys", "refusal"),
    [
        ([without(TWO_SHARDS, "c1 d1", flags=())], "does not count node c1 of c as failed"),
        ([without(TWO_SHARDS, "c1 d1 b1 e1")], "most voters do not answer"),
        ([without(TWO_SHARDS, names) for names in ("c1 d1", "c1")], "since the plan was made"),
    ],
)
def test_fix_gives_up_only_a_shard_that_all_count_as_lost(monkeypatch, surveys, refusal):
    monkeypatch.setattr(definitions, "compare", AsyncMock(return_value=definitions.Comparison()))
    assert refusal in run(monkeypatch, fix, surveys, "fix a:1 --give-up-lost-slots")


def test_an_unassigned_slot_goes_to_the_primary_with_most_of_its_keys(monkeypatch):
    nodes = cluster("a1", "b1", "c1").nodes
    clients = {node: AsyncMock(keys={7: count}) for node, count in zip(nodes, (1, 3, 2), strict=True)}
    monkeypatch.setattr("shardkv_cli.commands.lost_slots.keys_by_slot", AsyncMock(side_effect=lambda c, _: c.keys))
    monkeypatch.setattr("shardkv_cli.commands.lost_slots.read_view", AsyncMock(return_value=()))
    mover = AsyncMock(client=clients.get)
    trio.run(assign, mover, [7], nodes)
    mover.await_agreement.assert_awaited_once_with({7: "b1"})


def test_definitions_are_not_repaired_while_a_primary_is_silent():
    with pytest.raises(Failure, match="the latest may be those of a:1"):
        trio.run(definitions.repair, without(SHARD, "a1"), Access())


@pytest.mark.parametrize(
    ("error", "is_deleted"),
    [
        ("ERR Target instance replied with error: BUSYKEY Target key name already exists.", True),
        ("ERR Target instance replied with error: NOPERM No permissions to access the 'BUSYKEY' key", False),
    ],
)
def test_a_key_that_moves_back_is_deleted_only_if_its_owner_has_it(error, is_deleted):
    source = AsyncMock()
    source.ask.side_effect, source.call.return_value = [[b"BUSYKEY"], b"OK", 1, []], ReplyError(error)
    try:
        trio.run(lambda: migrate_keys(source, PLACE, 0, 0, Access(), 1, replace=False))
    except Failure as failure:
        error = error.replace(failure.message.partition("with: ")[2], "")
    assert (any(call.args[0] == "DEL" for call in source.ask.await_args_list), bool(error)) == (is_deleted, is_deleted)


# The last copy

AWAITED = agreed(but(SHARD, "a1", phase=Phase.COMPARING, not_ready="in other words", not_ready_nodes=("b1",)))


def test_a_copy_that_a_primary_waits_for_is_protected_even_if_it_is_down():
    seen = without(AWAITED, "b1 c1")
    assert [bool(why_irreplaceable(seen, node)) for node in seen.nodes[1:]] == [True, False]


def test_without_quorum_a_lost_replica_calls_for_recover_only_if_its_primary_waits_for_it():
    seen = but(AWAITED, "a1", quorum=False)
    assert said(without(seen, "b1")).endswith("shardkv-admin recover a:1 --give-up b")
    assert "recover" not in said(without(seen, "c1"))


def test_a_running_copy_that_cannot_be_asked_may_have_data():
    seen = without(without(SHARD, "a1"), "b1", SignOfLife.ERROR_REPLY)
    assert "because its primary does not answer" in why_irreplaceable(seen, seen.nodes[1])


@pytest.mark.parametrize("line", ["resync b:1", "remove-node a:1 b:1", "replicate a:1 b:1 a:1"])
@pytest.mark.parametrize("surveys", [[AWAITED, agreed(SHARD)], [agreed(SHARD), AWAITED]], ids=["before", "after"])
def test_no_command_erases_it_before_or_after_its_question(monkeypatch, line, surveys):
    assert "--allow-data-loss" in run(monkeypatch, change_options, surveys, line)


def test_no_step_of_a_keeper_erases_it(monkeypatch):
    monkeypatch.setattr(trio, "open_tcp_stream", Mock(side_effect=AssertionError("it has begun to act")))
    primary, replica, _ = model_of(AWAITED).members
    for step in (Attach(replica, primary, ""), Release(replica, primary, ""), Forget(replica, "")):
        with pytest.raises(Failure, match="may have the only copy"):
            trio.run(execution.carry_out, step, AWAITED, Access())


@pytest.mark.parametrize("seen", [AWAITED, without(SHARD, "a1"), but(SHARD, "a1", phase=Phase.LOADING)])
def test_a_keeper_resets_no_returning_node_until_all_primaries_are_confirmed(monkeypatch, seen):
    client = connects_to(monkeypatch, execution)
    monkeypatch.setattr(execution, "read_view", AsyncMock(return_value=agreed(cluster("a1 z1")).nodes[1].view))
    with pytest.raises(Failure, match="the node is not reset"):
        trio.run(execution.admit, Address("z", 1), seen, Access())
    client.call.assert_not_awaited()


def test_a_primary_that_leaves_with_keys_is_not_reset(monkeypatch):
    seen = agreed(cluster("a1", spares="z1"))
    client = connects_to(monkeypatch, members)
    client.number.return_value = 1
    monkeypatch.setattr(members, "read_view", AsyncMock(return_value=seen.nodes[1].view))
    with pytest.raises(Failure, match="still holds keys"):
        trio.run(members.remove_from_cluster, seen, seen.nodes[1], Access())


@pytest.mark.parametrize(
    ("facts", "refusal"),
    [("cluster_known_nodes:2", "already part of a cluster"), ("db0:keys=1,expires=0", "is not empty")],
)
def test_only_an_empty_node_joins(monkeypatch, facts, refusal):
    client = connects_to(monkeypatch, forming)
    client.text.return_value = f"cluster_enabled:1\ncluster_known_nodes:1\ncluster_slots_assigned:0\n{facts}"
    with pytest.raises(Failure, match=refusal):
        trio.run(forming.examine_one, PLACE, Access())


def test_no_backup_is_made_without_a_silent_owner():
    with pytest.raises(Failure, match="unreachable primaries: c:1"):
        heads_of(without(TWO_SHARDS, "c1"))


# Other advice


@pytest.mark.parametrize(("lone_keys", "other_keys"), [(1, 1), (1, 0), (0, 1)])
def test_two_owners_of_the_same_slots_are_not_introduced_if_one_has_keys(lone_keys, other_keys):
    seen = but(agreed(cluster("a1", "b1")), "b1", view=agreed(cluster("b1")).nodes[0].view)
    assert "CLUSTER MEET" in said(seen)
    text = said(but(but(seen, "b1", keys=lone_keys), "a1", keys=other_keys))
    assert ("The cluster is split" in text, "MEET" in text) == (True, False)


@pytest.mark.parametrize("former_members", [0, 1])
def test_a_lone_primary_is_neither_introduced_to_replicas_with_keys_nor_rid_of_them(former_members):
    seen = agreed(SHARD)
    gone = [replace(seen.nodes[1].line, id="f" * 40)] * former_members
    seen = but(seen, "a1", view=(seen.nodes[0].own, *gone))
    assert "CLUSTER MEET" in said(seen)
    text = said(but(seen, "b1", keys=1, linked=False))
    assert ("knows no other node" in text, "MEET" in text, "remove-node" in text) == (True, False, False)


def test_a_full_disk_is_named_before_the_recovery_that_it_would_stop():
    lines = said(without(but(SHARD, "a1", nodes_conf_error="No space left"), "b1 c1")).splitlines()
    assert lines[1] == "Cause: the host a (1 node) cannot write to disk: No space left."
    assert lines[2].endswith("Then check again.")


def test_an_empty_node_is_not_advised_to_take_all_slots():
    assert said(agreed(cluster(spares="a1"))).endswith("shardkv-admin check OTHER_HOST:PORT")


def test_quorum_durability_without_a_replica_is_not_healthy_without_a_warning():
    seen = cluster("a1", quorum=True)
    assert [finding.kind for finding in single_copies(seen)] == ["single-copy"]
    assert "Read the warnings" in summary(seen, 0)
    assert not [*single_copies(SHARD), *single_copies(cluster("a1"))]


# Facts in the place of sentences


@pytest.mark.parametrize(
    ("sentence", "code", "nodes"),
    [
        ("it cannot write to its disk: No space left on device", "disk-fault", ""),
        ("it has fewer in-sync replicas than min-replicas-to-write", "too-few-replicas", ""),
        (
            f"waiting for a copy that may have more data: {'a' * 40}, {'b' * 40}",
            "awaiting-copies",
            f"{'a' * 40},{'b' * 40}",
        ),
    ],
)
def test_a_reason_comes_from_its_code(sentence, code, nodes):
    facts = {"shardkv_not_ready": sentence, "shardkv_not_ready_code": code, "shardkv_not_ready_nodes": nodes}
    reason = reason_in(facts)
    assert (reason, reason.code.value, ",".join(reason.nodes)) == (sentence, code, nodes)
    assert reason_in(facts | {"shardkv_not_ready_code": "of-a-later-version"}).code is ReasonCode.NONE


def test_a_primary_that_waits_only_for_replicas_is_confirmed():
    waiting = replace(SHARD.nodes[0], phase=Phase.AWAITING_LEADERSHIP, not_ready="min-replicas-to-write")
    assert waiting.is_unconfirmed
    assert not replace(waiting, not_ready="", not_ready_code=ReasonCode.TOO_FEW_REPLICAS).is_unconfirmed


@pytest.mark.parametrize("kind", [Failure, Unchanged, Resumable, Unverified])
def test_only_the_type_of_an_error_decides_whether_a_repetition_is_advised(kind):
    with pytest.raises(Failure) as raised, if_unfinished("repeat it"):
        raise kind("the key 'nothing was changed' is missing")
    assert ("repeat it" in raised.value.message) == (kind is Failure)


def test_check_warns_of_a_replica_outside_the_cluster() -> None:
    def warned_of(*followers):
        findings = foreign_replicas(but(SHARD, "a1", followers=followers))
        return [(finding.nodes, finding.serious) for finding in findings]

    members = [node.address for node in SHARD.nodes if node.line.primary]
    assert warned_of(*members) == []
    assert warned_of(*members, Address("z", 9)) == [(("z:9",), False)]
