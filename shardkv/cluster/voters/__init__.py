"""The voters are the nodes that count for a majority.

By default the voter list follows the primaries with slots, which are the voters of Redis Cluster (``following.py``).
A cluster of one or two shards then cannot fail over. An operator can choose any primaries, replicas or witnesses
(primaries without slots) instead. Failure reports, elections and write leases count only the voters, and so does
``durability quorum`` (``acceptors.py``). ``unlisted.py`` has the rules of a cluster that has no list yet.

Any two majorities of one list have at least one voter in common. The guarantees follow from that:

- A voter votes once for a shard in an epoch, so the shard has at most one winner in it (``ballots.py``).
- A voter backs one primary of a shard at a time, so two nodes never accept writes for the same slot (``leases.py``).
- The list changes by one voter at a time, so majorities of two successive lists also have a voter in common
  (``changes.py``).
"""
