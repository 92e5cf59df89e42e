"""How a keeper interprets node reports, and what it logs. No real nodes."""

import json
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
import trio
from click.testing import CliRunner
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.exits import Failure
from shardkv_cli.keeping.assessment import Silence, model_of
from shardkv_cli.keeping.costs import Meter
from shardkv_cli.keeping.election import KeeperElection, keepers_in
from shardkv_cli.keeping.execution import carry_out
from shardkv_cli.keeping.gathering import gather
from shardkv_cli.keeping.home import Shape, create_files, default_counts, plan_home
from shardkv_cli.keeping.keeper import Keeper, Limits, default_goal
from shardkv_cli.keeping.keeper_log import KeeperLog
from shardkv_cli.keeping.model import Attach, Member, Release, Step
from shardkv_cli.keeping.planner import Goal
from shardkv_cli.keeping.up import up
from shardkv_cli.survey.reports import AnsweringNode, NodeReport, SilentNode, Survey
from shardkv_cli.survey.view import NodeLine
from trio.testing import MockClock

from tests.support.ports import free_run_of_ports

PLACE = Address("127.0.0.1", 7000)


def seen(*lines: NodeLine, silent: str = "") -> Survey:
    """A cluster whose nodes agree; some of them may not answer."""

    def report(node: NodeLine) -> NodeReport:
        if node.id in silent:
            return SilentNode(node, node.address, failure="cannot be reached")
        view = (replace(one, flags=(*one.flags, "myself")) if one is node else one for one in lines)
        return AnsweringNode(node, node.address, tuple(view), "ok", 0)

    return Survey(lines[0].address, tuple(map(report, lines)))


def line(name: str, *slots: tuple[int, int], primary: str | None = None, flags: tuple[str, ...] = ()) -> NodeLine:
    role = "slave" if primary else "master"
    return NodeLine(name, "127.0.0.1", 7000 + ord(name), 17000, (role, *flags), primary, 1, True, slots)


A, B, C = line("a", (0, 5460)), line("b", (5461, 10922)), line("c", (10923, 16383))


def test_a_silent_node_is_in_doubt_until_it_has_failed_for_long_enough() -> None:
    silence = Silence(60)
    late = seen(A, B, C, line("x", primary="a"), silent="x")
    failed = seen(A, B, C, line("x", primary="a", flags=("fail",)), silent="x")
    assert silence.failed(late, 0) == frozenset()
    assert silence.failed(failed, 59) == frozenset()
    assert model_of(failed).doubts == ("127.0.0.1:7120 cannot be reached", "127.0.0.1:7120 is marked as failed")
    assert silence.failed(late, 100) == frozenset(), "its peers hear it: it is only we who don't"
    assert silence.failed(failed, 100) == {"x"}
    picture = model_of(failed, {"x"})
    assert picture.doubts == ()
    assert [member.gone for member in picture.members] == [False, False, False, True]
    silence.failed(seen(A, B, C), 101)
    assert silence.failed(failed, 102) == frozenset()


def test_a_node_that_has_left_or_was_forgotten_is_not_believed(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, x, y = seen(A, B, C), line("x"), line("y")
    late = seen(x, y, A, B, C)
    members = {node.line.id: node for node in cluster.nodes}
    told = {
        x.address: replace(late, nodes=tuple(members.get(node.line.id, node) for node in late.nodes)),
        y.address: seen(y),
        A.address: cluster,
    }

    async def survey(place: Address, access: Access) -> Survey:
        return told[place]

    monkeypatch.setattr("shardkv_cli.keeping.keeper.survey", survey)
    for places in ([x.address], [y.address, A.address]):
        keeper = Keeper(places, Access(), Limits(), lambda picture: Goal(3, 1), list)
        assert trio.run(keeper.look) is cluster


def test_a_cluster_that_is_not_whole_or_moves_slots_is_in_doubt() -> None:
    assert model_of(seen(A, B, C)).is_sound
    assert model_of(seen(line("a", (0, 16383)), line("b", primary="a"))).is_sound  # although it cannot fail over
    assert "slots are not covered" in model_of(seen(A, B)).doubts[0]
    moving = replace(A, migrating=((5, "b"),))
    assert "open slots, migrating" in model_of(seen(moving, B, C)).doubts[0]


def test_the_goal_defaults_to_the_current_shape_of_the_cluster() -> None:
    picture = model_of(seen(A, B, C, line("x", primary="a"), line("y", primary="b")))
    assert (default_goal(picture, None, None, 0.2).shards, default_goal(picture, None, None, 0.2).replicas) == (3, 1)
    assert (default_goal(picture, 4, 0, 0.2).shards, default_goal(picture, 4, 0, 0.2).replicas) == (4, 0)


def kept(monkeypatch: pytest.MonkeyPatch, *looks: Survey) -> tuple[list[str], list[set[Address]]]:
    """A keeper's log, and the nodes that it expects at each check. It becomes active at the second, and its step
    fails."""
    left, scope = list(looks), trio.CancelScope()
    said: list[str] = []
    expected: list[set[Address]] = []

    async def survey(place: Address, access: Access) -> Survey:
        if not left:
            scope.cancel()
            await trio.sleep_forever()
        return left.pop(0)

    async def is_ours(turn: KeeperElection, seen: Survey) -> bool:
        return len(left) == len(looks) - 2

    async def outside(seen: Survey, own: set[Address], access: Access) -> list[Address]:
        expected.append(own)
        return []

    async def carry_out(step: Step, seen: Survey, access: Access) -> None:
        raise Failure("no")

    async def keep() -> None:
        wants = partial(default_goal, shards=None, replicas=None, tolerance=0.2)
        with scope:
            await Keeper([A.address], Access(), Limits(512, 0, 0), wants, list).run(
                KeeperLog(said.append, as_json=False)
            )

    for mock in (survey, outside, carry_out):
        monkeypatch.setattr(f"shardkv_cli.keeping.keeper.{mock.__name__}", mock)
    monkeypatch.setattr(KeeperElection, "is_ours", is_ours)
    trio.run(keep)
    return said, expected


REPLICAS = [line(name, primary=head) for name, head in zip("xyz", "abc", strict=True)]


def test_a_keeper_that_takes_over_keeps_the_earlier_replica_count(monkeypatch: pytest.MonkeyPatch) -> None:
    lost = [replace(one, flags=("slave", "fail")) for one in REPLICAS]
    said, _ = kept(monkeypatch, seen(A, B, C, line("s"), *REPLICAS), seen(A, B, C, line("s"), *lost, silent="xyz"))
    assert said[0].endswith("becomes a replica of 127.0.0.1:7097: it has 0 of 1 replica(s)")


def test_a_replica_lost_during_a_step_is_expected_until_it_is_back(monkeypatch: pytest.MonkeyPatch) -> None:
    more = seen(A, B, C, line("w", primary="a"), *REPLICAS)
    fewer = seen(A, B, C, line("w", primary="a"), *REPLICAS[1:])
    said, expected = kept(monkeypatch, more, more, fewer, more, fewer)
    assert "127.0.0.1:7120 leaves 127.0.0.1:7097" in said[0]
    assert expected == [set(), set(), {REPLICAS[0].address}, set(), set()]


def test_a_replica_that_takes_too_long_to_become_a_spare_is_a_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    async def dismiss(*_: object) -> None:
        await trio.sleep_forever()

    monkeypatch.setattr("shardkv_cli.keeping.execution.remove_from_cluster", dismiss)
    whole = seen(A, B, C, *REPLICAS)
    members = {member.id: member for member in model_of(whole).members}
    with pytest.raises(Failure, match="was not a spare after 15 s"):
        trio.run(
            carry_out, Release(members["x"], members["a"], ""), whole, Access(), clock=MockClock(autojump_threshold=0)
        )


def test_a_load_needs_two_readings_and_outlives_a_move() -> None:
    meter = Meter()
    meter.read("a", {1: 7.0, 2: 0.0}, 10)
    assert meter.has_read
    assert meter.load(1) == 0
    meter.read("a", {1: 8.0, 2: 0.0}, 12)
    assert (meter.load(1), meter.load(2)) == (0.5, 0)
    meter.read("b", {1: 0.1}, 12)
    meter.read("b", {1: 0.1}, 13)
    assert meter.load(1) == 0.0
    meter.read("b", {1: 0.0}, 14)  # CONFIG RESETSTAT
    assert meter.load(1) == 0.0


def test_keepers_are_known_by_the_names_of_their_connections() -> None:
    clients = "id=9 addr=1 name=shardkv-keeper db=0\nid=3 addr=2 name= db=0\nid=12 name=shardkv-keeper\n"
    assert keepers_in(clients) == [9, 12]


def test_a_step_is_logged_with_its_reason_and_undo_command_and_idleness_once(tmp_path: Path) -> None:
    said: list[str] = []
    diary = KeeperLog(said.append, as_json=False, file=tmp_path / "log")
    step = Attach(Member("s", Address("h", 1)), Member("p", Address("h", 2)), "it has none")
    diary.idle("")
    diary.idle("")
    diary.idle("a node is late")
    diary.idle("")
    diary.idle("a node is away")
    diary.idle("a node is away")
    diary.step("planned", step, PLACE)
    diary.step("failed", step, PLACE, error="no")
    diary.step("done", step, PLACE)
    assert [text[9:] for text in said] == [
        "The cluster is healthy.",
        "No action: a node is away.",
        "h:1 becomes a replica of h:2: it has none",
        "Failed: no",
        "Done. To undo: shardkv-admin remove-node h:2 h:1",
    ]
    documents = [json.loads(text) for text in (tmp_path / "log").read_text().splitlines()]
    assert [document["state"] for document in documents] == ["idle", "idle", "planned", "failed", "done"]
    assert documents[2]["step"] == "attach"


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--shards", "2", "--replicas", "0"], "at least 3 nodes"),
        (["--seed", "127.0.0.1:1"], "with --seed there is nothing to do without --spares or --keep"),
        (["--host", "here"], "'here' is not an IP address"),
        (["--host", "0.0.0.0"], "give the one that other hosts connect to"),
        (["--host", "10.0.0.1"], "nodes without a password serve only their own host, not 10.0.0.1"),
        (["--port", "55531"], "ports 55531 to 55536 leave no room for the bus"),
        (["--shards", "3", "nonsense"], "'nonsense' is neither an option of launch nor of a node"),
    ],
)
def test_a_wrong_command_line_is_one_line_and_exit_code_two(tmp_path: Path, words: list[str], said: str) -> None:
    done = CliRunner().invoke(up, ["--dir", str(tmp_path / "new"), "--dry-run", *words])
    assert done.exit_code == 2, done.output
    assert said in done.output.splitlines()[-1]
    assert not (tmp_path / "new").exists()


@pytest.mark.parametrize(
    ("others", "homes", "replicas"),
    [
        (["slave", "slave", "slave"], 6, 1),
        (["slave", "slave", "master,fail"], 6, 1),
        (["slave", "slave"], 6, 1),
        (["master", "master", "master"], 6, 0),
        ([], 3, 0),
    ],
)
def test_a_missing_node_keeps_its_place_in_a_folders_shape(tmp_path: Path, others, homes: int, replicas: int) -> None:
    roles = [("master", number) for number in range(3)] + [(flags, "") for flags in others]
    lines = [
        f"{at:040} 127.0.0.1:{7000 + at}@1 {flags} {'0' * 40 if flags == 'slave' else '-'} 0 0 1 connected {slot}"
        for at, (flags, slot) in enumerate(roles)
    ]
    for port in range(7000, 7000 + homes):
        (tmp_path / str(port)).mkdir()
        (tmp_path / str(port) / "nodes.conf").write_text("\n".join(lines))
    assert default_counts(tmp_path, 7000, None, None) == (3, replicas)


def test_a_start_that_failed_halfway_starts_over(tmp_path: Path) -> None:
    plan = partial(plan_home, Shape(3, 1, 0), 7000, tmp_path, [], ["shardkv-node"], joins=False)
    (tmp_path / "7002" / "nodes.conf").mkdir(parents=True)
    with pytest.raises(Failure, match="7002"):
        create_files(plan().plan, plan(), Access(), None)
    assert plan().newborn is not None


def test_the_cluster_files_of_nodes_that_have_run_are_kept(tmp_path: Path) -> None:
    plan = partial(plan_home, Shape(3, 1, 0), 7000, tmp_path, [], ["shardkv-node"], joins=False)
    create_files(plan().plan, plan(), Access(), None)
    files = [tmp_path / "7000" / name for name in ("nodes.conf", "nodes.conf.shared")]
    for file in files:
        file.write_text("the node's own")
    create_files(plan().plan, plan(), Access(), None)
    assert {file.read_text() for file in files} == {"the node's own"}


def test_a_new_cluster_overwrites_no_node_whose_first_neighbour_is_gone(tmp_path: Path) -> None:
    plan = partial(plan_home, Shape(3, 1, 0), 7000, tmp_path, [], ["shardkv-node"], joins=False)
    for _ in range(2):  # A start that was interrupted before its last file starts over.
        create_files(plan().plan, plan(), Access(), None)
        (tmp_path / "7000" / "nodes.conf").unlink()
    (tmp_path / "7001" / "dump.rdb").touch()
    before = (tmp_path / "7001" / "nodes.conf").read_text()
    with pytest.raises(Failure, match="give --port 7001"):
        create_files(plan().plan, plan(), Access(), None)
    assert (tmp_path / "7001" / "nodes.conf").read_text() == before


def test_an_unusable_folder_is_reported_in_one_line(tmp_path: Path) -> None:
    done = CliRunner().invoke(up, ["--dir", str(tmp_path / ("x" * 300)), "--port", str(free_run_of_ports(6))])
    assert done.exit_code == 1
    assert done.output.endswith("File name too long\n")


def test_nodes_that_do_not_know_each_other_are_no_lack_of_hosts(monkeypatch: pytest.MonkeyPatch) -> None:
    async def survey(place: Address, access: Access) -> Survey:
        return seen(*map(line, "abcdefg"), silent="g")

    monkeypatch.setattr("shardkv_cli.keeping.keeper.survey", survey)
    keeper = Keeper([A.address], Access(), Limits(), lambda picture: Goal(3, 1), list)
    with pytest.raises(Failure, match=r"^not all nodes know each other: after 0 s there are 6 of 6 nodes on 1 of 1"):
        trio.run(gather, keeper, Shape(3, 1, 0), 0, Access())


def test_a_dry_run_shows_all_nodes_and_makes_nothing(tmp_path: Path) -> None:
    folder = tmp_path / "new"
    done = CliRunner().invoke(up, ["--dir", str(folder), "--spares", "1", "--dry-run", "--json"])
    assert done.exit_code == 0
    roles = [node["role"] for node in json.loads(done.output)["nodes"]]
    assert roles == ["primary"] * 3 + ["replica of primary 1", "replica of primary 2", "replica of primary 3", "spare"]
    assert not folder.exists()
