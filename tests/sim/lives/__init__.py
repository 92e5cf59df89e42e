"""Long random lives of a simulated cluster (``make lives``).

A seed draws 3 to 24 nodes, the durability, the voters and the options. Slots move atomically all the time, while faults
overlap, shards are added and emptied, voters and nodes are replaced, and failed nodes return with their old files.

With voters or quorum, at most one node may take writes for a slot after any event. After each round the cluster must
heal by itself, with every node in its shard. It must have every acknowledged write, except, without quorum, those that
had not reached a new primary. A failure prints how to replay it.

The lives have no older versions, forced failovers or moves key by key. ``make test`` runs a sample.
"""
