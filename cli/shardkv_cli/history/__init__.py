"""Reads the nodes' histories (``shardkv.persist.aof.history``) over the network, while the nodes serve."""
