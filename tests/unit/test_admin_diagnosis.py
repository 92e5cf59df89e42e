"""What check says of a cluster, which copies the tools protect, and how they print commands. No sockets."""

import subprocess

import click
import pytest
from click.testing import CliRunner
from shardkv_cli.access import access_options
from shardkv_cli.address import Address
from shardkv_cli.advice.recovery_plan import plan_shards
from shardkv_cli.keeping.assessment import model_of
from shardkv_cli.keeping.keeper import default_goal
from shardkv_cli.render import show
from shardkv_cli.shell_commands import admin_command
from shardkv_cli.survey.copies import why_irreplaceable

from shardkv.cluster.failover.position import Position
from shardkv.cluster.phases import Phase
from tests.support.certificates import Authority
from tests.unit.diagnoses import SHARD, said
from tests.unit.surveys import but


def test_a_node_that_only_the_tool_cannot_ask_is_not_given_up():
    text = said(but(SHARD, "a1", failure="a:1 did not answer within 5 s"))
    assert text.startswith("1 of 1 shards cannot be asked.\nCause: this tool cannot ask the host a (1 node)")
    assert "shardkv-admin" not in text


def test_a_full_primary_is_a_second_cause_beside_a_lost_host():
    text = said(but(but(SHARD, "c1", ("noaddr",), failure="gone"), "a1", is_full=True))
    assert text.startswith("1 of 1 shards refuse writes.")
    assert (text.count("Cause:"), text.splitlines()[-1].strip()) == (2, "shardkv-admin config a:1 set maxmemory BYTES")


def test_a_later_term_beats_the_longer_stream_of_a_replaced_primary():
    seen = but(but(SHARD, "a1", failure="gone"), "b1", offset=900, last_write=Position(1, 900, term=1))
    [shard] = plan_shards(but(seen, "c1", offset=500, last_write=Position(2, 500, term=2)))
    assert (shard.best.line.id, shard.may_lose_writes) == ("c1", True)


@pytest.mark.parametrize(
    ("primary", "is_protected"),
    [({"phase": Phase.SERVING}, False), ({"failure": "gone"}, True)]
    + [({"phase": phase}, True) for phase in (Phase.LOADING, Phase.COMPARING, Phase.AWAITING_LEASE)],
)
def test_a_replica_is_protected_until_its_primary_is_confirmed(primary, is_protected):
    seen = but(but(SHARD, "a1", **primary), "b1", keys=1, linked=False)
    assert [bool(why_irreplaceable(seen, node)) for node in seen.nodes[1:]] == [is_protected, False]


def test_the_keeper_wants_the_clusters_number_of_replicas_unless_it_is_given_one():
    model = model_of(but(SHARD, "a1", wanted_replicas=3))
    assert [default_goal(model, None, given, 0.2).replicas for given in (None, 1)] == [3, 1]


@pytest.mark.parametrize("name", ["two words", "it's $(false)", "red\x1b[31m\nline\u202e"])
def test_a_shell_reads_a_printed_command_with_the_options_of_the_call_but_no_password(tmp_path, name):
    @click.command()
    @access_options
    def advise(access):
        show(admin_command("config", Address("::1", 7000), "deluser", name))

    (folder := tmp_path / ("a long name " * 12)).mkdir()
    authority = str(Authority(folder).file)
    variables = {"SHARDKV_ADMIN_TLS": "1", "SHARDKV_ADMIN_CACERT": authority}
    [line] = CliRunner().invoke(advise, ["--user", "ada", "-a", "secret"], env=variables).output.splitlines()
    assert line.isprintable()
    words = subprocess.check_output(["bash", "-c", rf"printf '%s\0' {line}"], text=True).split("\0")[1:-1]
    assert words == ["config", "--tls", "--cacert", authority, "--user", "ada", "[::1]:7000", "deluser", name]
