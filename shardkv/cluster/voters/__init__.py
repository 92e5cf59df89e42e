"""Voters: the nodes that count for a majority.

Without a voter list these are the primaries with slots, as in Redis Cluster, so a cluster of one or two shards cannot
fail over. A list names the voters instead: primaries, replicas or witnesses (primaries without slots). Failure reports,
elections and write leases then count only those. ``durability quorum`` keeps its own majority of all nodes.

Two majorities of one list share a voter, and everything rests on that voter:

- It votes once in an epoch, so an epoch has one winner (``failover/election.py``).
- It backs one primary of a shard at a time, so two nodes never accept writes for a slot (``leases.py``).
- The list changes by one voter at a time, so the same holds for two successive lists (``changes.py``).
"""
