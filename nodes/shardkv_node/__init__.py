"""The process of a node: it connects the library ``shardkv`` to sockets, files and signals. ``app`` has its tasks."""
