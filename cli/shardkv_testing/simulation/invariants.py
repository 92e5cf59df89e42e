"""What must hold in every simulated history. A violation raises AssertionError."""

from shardkv.cluster.topology import nodesconf
from shardkv.cluster.topology.nodes import HANDSHAKE
from shardkv.cluster.topology.view import ClusterView

from .hosts import Host


class Invariants:
    """Records slot owners and votes during a run, and checks each against the earlier ones."""

    def __init__(self, seed: int) -> None:
        self._seed = seed
        self.votes: dict[tuple[str, str, int], str] = {}  #: the candidate, by voter, shard and epoch
        self.owners: dict[tuple[int, int], str] = {}  #: the owner, by epoch and slot (every 64th)
        self._claims: dict[str, tuple[int, int]] = {}  #: each node's last checked epoch and slots

    def note_owner(self, name: str, view: ClusterView) -> None:
        """No slot has two primaries in one epoch, ever."""
        if view.state != "ok" or not view.me.slots:
            return
        epoch, claim = view.me.config_epoch, (view.me.config_epoch, view.me.slots)
        if self._claims.get(name) == claim:
            return
        self._claims[name] = claim
        for start in range(0, 16384, 64):
            if view.me.slots >> start & 1:
                before = self.owners.setdefault((epoch, start), name)
                assert before == name, f"{before} and {name} own slot {start} in epoch {epoch} (seed {self._seed})"

    def note_vote(self, voter: Host, candidate: str, epoch: int, shard: str, *, has_new_id: bool = False) -> None:
        """No node votes twice for a shard in an epoch, whatever happens to it in between. ``has_new_id`` says that a
        reset has since put another ID on the voter's disk, so the ID that has voted cannot vote again."""
        before = self.votes.setdefault((voter.name, shard, epoch), candidate)
        assert before == candidate, (
            f"{voter.name} votes for {before} and {candidate} in epoch {epoch} (seed {self._seed})"
        )
        assert has_new_id or voter.disk.last_vote_epoch >= epoch, f"a vote that was not persisted (seed {self._seed})"


def check_view(host: Host, view: ClusterView) -> None:
    """A running node's view is consistent, survives a round trip through nodes.conf, and is used for routing."""
    view.check()
    again = nodesconf.load(nodesconf.dump(host.disk))
    assert again is not None
    assert not again.differs_durably(host.disk)
    assert host.routed is not None
    assert not host.routed.differs_durably(view)
    assert host.routed.state == view.state


def shared_state(view: ClusterView) -> dict[str, tuple[object, ...]]:
    """The part of a view that all nodes must agree on."""
    return {
        node.id: (
            (node.ip, node.port, node.bus_port, node.tls_port, node.hostname, node.human_nodename),
            (node.shard_id, node.flags & 15, node.primary, node.config_epoch, node.slots),
        )
        for node in view.nodes.values()
        if not node.flags & HANDSHAKE
    }
