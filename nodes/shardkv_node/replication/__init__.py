"""The I/O of replication: sending and receiving snapshots and the stream."""
