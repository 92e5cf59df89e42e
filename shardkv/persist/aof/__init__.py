"""The append-only file (AOF): records, manifest, and when to write, fsync and rewrite. No I/O or clock is used here;
``shardkv_node.disk.aof`` handles the files.
"""
