"""``shardkv-admin import redis://...``: copies a server or cluster into another while both are in use.

Theory of operation
-------------------
The tool is a replica of each primary of the source (``feed``), and a client of the target (``target``). Data takes one
of three paths:

- **The snapshot** is saved to a file, then each key is restored on its owner.
- **A change** from the stream (``changes``) is forwarded as is (``replay``), if its keys are known to match the source.
- **A key in doubt** (``doubts``) is reread from the source (``primary``) between two stream offsets. Once the target
  has reached the second offset the value is written, unless the key changed in between.

A key is in doubt if it changed during the restore or since an interrupted run's saved position; if the target refused
or did not answer its change; if the command spans several target nodes; or if it may have expired on only one side. So
no failure applies a change twice, and recovery rereads single keys instead of copying everything.

The same two offsets make a comparison exact while clients write: ``comparison`` compares what the source had
between them with what the target has there. It compares all keys of both sides once, and from then on those that change
(``rounds``). If a primary of the target restarts, fails over, is flushed or changes its slots, all keys are compared
again. A scan of all keys goes through the ``sieve``, which settles the equal ones in bulk. All reading of
values stays within the ``read_limit``, so that neither side evicts keys to make room for the replies.

``permit`` has the rule about what the import may change, and ``imported_keys`` records the value that it has left under
each name. Before it changes a key (``gate``), a function library or a search index (``libraries_and_indexes``), it
reads what the target has there. If that is not the recorded value, the key is in doubt, and the import stops unless the
source has the same. Between a change and the next comparison the value is not known, and counts as the import's own.

The **conflict check** applies the same rule to all keys: each shard reads its own (``conflict_scan``), and one object
judges them all (``conflict_check``). That happens before a run first writes, before each copy, before it stops at a
key, and when an unknown server answers as the target. The keys that the source changes meanwhile are in doubt. Before a
new copy, the imported values that differ are saved (``saved_values``). Until the first check has passed, a run changes
neither the record nor the position. ``shard_importer`` decides when a shard does which of these.

A primary that gives slots away deletes their keys, and its stream does not say why. So before a deletion is forwarded,
the primary is asked for the key. If it redirects because the slot has moved, the import stops.
"""
