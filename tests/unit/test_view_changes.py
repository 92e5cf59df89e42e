"""The cluster machine refuses a view that takes back what other nodes rely on."""

from random import Random

import pytest

from shardkv.cluster.core import Core
from shardkv.cluster.quorum.in_sync import InSync
from shardkv.cluster.settings import Settings
from shardkv.cluster.topology.nodes import MYSELF, SLAVE, Node
from shardkv.cluster.topology.view import ClusterView
from shardkv.cluster.voters.records import VoterList

ME = "a" * 40
VIEW = ClusterView.alone(Node(ME)).but(
    current_epoch=5, last_vote_epoch=5, voter_list=VoterList(4, 1, (ME,)), in_sync={ME: InSync(3, ME)}
)


@pytest.mark.parametrize(
    ("view", "complaint"),
    [
        (VIEW.but(current_epoch=4), "epoch has fallen"),
        (VIEW.but(last_vote_epoch=4), "vote was forgotten"),
        (VIEW.but(voter_list=VoterList(4, 0, (ME,))), "older voter list"),
        (VIEW.but(in_sync={ME: InSync(2, ME)}), "older leader"),
        (VIEW.amend(ME, flags=MYSELF | SLAVE, slots=1), "replica owns slots"),
        (ClusterView.alone(Node("b" * 40)), "ID has changed"),
    ],
)
def test_a_view_that_breaks_a_rule_is_refused(view, complaint):
    core = Core(VIEW, Settings(), Random(0), 0.0)
    with pytest.raises(AssertionError, match=complaint):
        core.set_view(view)
    assert core.view == VIEW


def test_the_next_epoch_is_above_those_that_other_nodes_have_reported():
    assert VIEW.next_epoch == 6
    assert VIEW.but(in_sync={ME: InSync(8, ME)}).next_epoch == 9
    assert VIEW.but(voter_list=VoterList(9, 0, (ME,))).next_epoch == 10
