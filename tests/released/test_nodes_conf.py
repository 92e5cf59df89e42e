"""What a release records in nodes.conf only during a handover of slots or an election is read without loss."""

import subprocess

from shardkv.cluster.topology import nodesconf
from tests.released.released import V0_9
from tests.released.write import DATA, PORTS

#: It runs with the release's own code.
ADD_RECORDS = """
import sys
from shardkv.cluster.migration.offers import Offer
from shardkv.cluster.topology import nodesconf
view = nodesconf.load(sys.stdin.read())
offer = Offer(3, 0b110, "a" * 40, "b" * 40)
votes = {view.me.shard_id: view.current_epoch}
sys.stdout.write(nodesconf.dump(view.but(offers=(offer,), open_votes=votes, uncertain=0b1000)))
"""


def test_offers_open_votes_and_uncertain_slots_are_kept():
    stored = (DATA / "tenth/launched/cluster" / str(PORTS[1]) / "nodes.conf").read_text()
    words = [*V0_9.command()[:-2], "-c", ADD_RECORDS]
    written = subprocess.run(words, input=stored, cwd="/", capture_output=True, text=True, check=True).stdout
    assert all(f" {name}" in written for name in ("offers", "openVote", "uncertainSlots", "acceptors", "leader"))
    assert nodesconf.dump(nodesconf.load(written)) == written
