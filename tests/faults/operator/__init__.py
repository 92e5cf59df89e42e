"""An obedient operator does what ``shardkv-admin check`` says, on real nodes with troubles that overlap.

A seed chooses one to three shards on three hosts, the durability, and two or three troubles (``troubles.py``). The
operator runs ``check`` on a random host, pastes what it prints, and sometimes pastes it twice. The operator knows only
whether a host is gone for good, and tells the truth about that (``advice.py``).

A seed fails if ``check`` calls a host lost that it can reach, if the cluster is not healthy after five commands, or
if an acknowledged write is lost that a surviving disk had. Waiting, checking, repeating a command, and work outside
the tool do not count as commands. ``writes.py`` lists the losses that the manual allows.

Each host is a network namespace, so this needs the right to make those.
"""
