"""The node as a primary and as a replica: propagation, synchronization, failover."""
