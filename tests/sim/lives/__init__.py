"""Random lives of a simulated cluster (``make lives``).

Most of the time goes to small lives, which have three to six nodes and dense faults of a few kinds. Those include
forced failovers, snapshots that arrive late, moves key by key, resets, and empty or older disks.

A large life draws 3 to 24 nodes, the durability, the voters and the options. Slots move atomically all the time, while
faults overlap, shards are added and emptied, voters and nodes are replaced, and failed nodes return with their old
files.

Half of all lives have default options, with a list of voters that follows the primaries and a derived durability.

With a list or quorum, at most one node may take writes for a slot after any event. After each round the cluster must
heal by itself, with every node in its shard. It must have every acknowledged write, except, without quorum, those that
had not reached a new primary. A failure prints how to replay it.

An operator helps only a node that has lost its files, and a slot that a forced failover has left without an owner. A
disk is replaced only while no other fault lasts. CI runs a sample.
"""
