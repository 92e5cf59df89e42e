"""The times of the cluster's rules, which are the same at every size. ``Settings`` has those that options decide.

Safety rests only on ``DRIFT`` and ``STILL_PAUSED``. The others decide how soon the cluster reacts, and what that costs.
"""

from typing import Final

# In node timeouts ---------------------------------------------------------------------------------------------------

DRIFT: Final = 0.05
"""A primary ends its lease this much before the voters do, because their clocks may run faster."""
LATE: Final = 0.1
"""A regular message may be this late before its absence means anything."""
HINT_INTERVAL: Final = 0.125
"""A busy node says so this often, so that several hints may be lost within ``SILENCE``."""
RENEWAL: Final = 0.25
"""A lease is renewed this often, so that it survives two lost renewals."""
TAIL_PATIENCE: Final = 0.25
"""A candidate waits this long for a sibling's last writes, which spare that sibling a full sync."""
SILENCE: Final = 0.5
"""After a silence of this length a peer is pinged, an unanswered link is replaced, and a replica is left behind. That
leaves as much time again before anybody is suspected."""
UNFOLLOWED: Final = 0.6
"""A primary steps down when it has lacked replicas for this long. They have dialled again by then, if they can."""
RECONNECTING: Final = 0.75
"""A peer has this long to answer after a partition, or on a new link."""
REPORT_LIFE: Final = 2
"""A failure report counts for this long, and so does FAIL for a primary, so that a failover can finish."""
FIRST_REPLY: Final = 2
"""A new primary holds its first replies for this long. The lease of its predecessor has ended by then."""

# In seconds: waiting and asking again -------------------------------------------------------------------------------

INSTANT: Final = 0.001
"""Two times that differ by less may be the same one, after rounding."""
SHORTEST_PAUSE: Final = 0.01
"""No check is repeated sooner, so that it cannot become a busy loop."""
FIRST_RETRY: Final = 0.05
"""An unanswered request is first repeated after this time, in which a near peer has written to its disk."""
RECHECK: Final = 0.1
"""A node looks this often at what no event announces, and waits this long before it first dials again."""
QUICK_ANSWER: Final = 0.25
"""A healthy peer has answered by then, so the node tries another peer or address, or asks for a vote again."""
INSIST: Final = 0.5
"""A request to pause or to take over is repeated this often, because it has no reply of its own."""
JUST_HEARD: Final = 0.5
"""A peer that was heard this recently is not behind a partition that has silenced others for ``SLOW_ANSWER``."""
SLOW_ANSWER: Final = 1.0
"""Even a distant or busy peer has answered by then. The pauses between retries grow no further."""
GIVE_UP: Final = 5.0
"""A probe of an address, or a step in a change of voters, has failed when it is overdue by this much."""
FIRST_SET: Final = 5.0
"""After a planned failover, requests wait this long for the first in-sync set, which takes several writes on disks that
may be slow. A shorter node timeout shortens that."""
LONGEST_HANDSHAKE: Final = 30.0
"""A connection that has been accepted may take this long to become a link, because a new node may be starting."""
LONGEST_SEARCH_PAUSE: Final = 30.0
"""Searches and dials for a failed node become this rare, because that node makes its own when it returns."""

# In seconds: this node's own pace -----------------------------------------------------------------------------------

SCAN_PAUSE: Final = 100e-6
"""The pause between two scans of the node table, for each node. Otherwise a thousand changes would starve the rest."""
ANNOUNCE_DELAY: Final = 0.05
"""Changes of slots are gathered for this long, because a broadcast for each would cost more than its move."""
STALL_SECONDS: Final = 0.2
"""A node whose event comes this late has stood still. Ordinary scheduling explains less."""
HOUSEKEEPING: Final = 1.0
"""As in Redis, a node pings a random peer and looks for primaries without replicas this often."""
SLOWEST_PROGRESS: Final = 2.0
"""A steady node may report ``Progress`` this late, so no node counts as steady if the node timeout is shorter."""
LOG_INTERVAL: Final = 10.0
"""A warning about a lasting condition is repeated this seldom."""

# In seconds: elections and replicas ---------------------------------------------------------------------------------

ELECTION_ROUND: Final = 0.5
"""An election with healthy voters is over in this time. So a candidate waits this long for each better sibling, and
other nodes wait this long for a successor before they refuse clients."""
VOTE_LIFE: Final = 1.0
"""A vote counts for this long at first. Then the voter is free again, so siblings cannot block each other for good."""
LONGEST_VOTE_LIFE: Final = 16.0
"""While votes come late, their life doubles up to this limit."""
STILL_PAUSED: Final = 1.0
"""A paused primary accepts no writes for this long even if it restarts (``Settings.writable_delay``)."""
GATHERING: Final = 2.0
"""Writes wait this long for the replicas that ``min-replicas-to-write`` needs, which covers a reconnection."""
HOLD_UP: Final = 1.0
"""A silent replica that the shard can do without holds writes up for this long, or for ``SILENCE`` if that is less."""
FIRST_TRIAL: Final = 0.1
"""A replica must keep pace for this long before it joins the in-sync set, so that a slow one delays no write."""
TRIAL: Final = 1.0
"""The same after it has once left for its speed. A replica that has been left out for this long is a standby."""
LONGEST_TRIAL: Final = 32.0
"""Each further departure doubles the trial up to this limit, so that the set does not keep changing."""
FORGIVEN: Final = 120.0
"""After this time without a departure, the earlier ones no longer count."""
ORPHANED: Final = 5.0
"""As in Redis, a primary gets another shard's replica only after this time, in which its own may return."""
LEASE_MAX: Final = 3600.0
"""No lease is longer, so that a wrong request cannot block a shard for good."""

# Factors and counts -------------------------------------------------------------------------------------------------

PAUSE_LIFE: Final = 2
"""A manual failover pauses writes for at most this many of its timeouts, so that none slips in at the last moment."""
HANDSHAKES_AT_ONCE: Final = 4
"""A node opens this many links at a time, besides those that it needs at once."""
GOSSIP_PINGS: Final = 32
"""This many pings in a second may carry gossip, which bounds its cost at any size."""
