"""Transactions across shards: with ``cluster-proxy-cross-slot``, any node has the atomicity of one server.

A multi-key command, an EXEC and a script are all run as a repeatable *plan* (``plans``, ``scripts``) that
yields *steps*, each for one shard. Redis never rolls back, so a transaction that has begun to write is rolled forward,
by its *coordinator* or by the node that replaces it. The coordinator owns the transaction's *home* slot.

1. **Lock** the declared keys (``coordinator``, ``participant``). Each shard answers with a *grant*, a random number
   that identifies these locks. All shards are asked at once. After a conflict the transaction releases its locks and
   queues for them in slot order, which cannot deadlock. Nothing is written yet, so it may fail or start again.
2. **Log the record** (``record``) at home, before the first write: the request, its time and its grants.
3. **Run the steps** (``steps``). A shard runs a step only under the grant that it holds, and logs the reply with the
   effects. A repeated step gets the logged reply.
4. **Log the end** at home, then release the locks.

"Logged" means what it means for a client's write: in the AOF, sent to the replicas and, under ``durability quorum``,
acknowledged by them, before any message that relies on it leaves. Answers to other nodes are ordinary replies and wait
like those; the coordinator waits in ``Host.wait_until_logged``.

A primary that finds a record without a coordinator runs the plan again from its start. A shard with an old lock asks
the owner of its home, and releases it only if that does not know the transaction. A slot does not move while it has
locks, so a slot of each shard, its *anchor*, finds that shard for as long as the transaction runs.

A script may be what has ended its coordinator. So its record counts the attempts, and each is logged before it begins.
After the second, the transaction ends where it is.

A key that a script has not declared is locked on demand, out of order, and a new grant is logged before it is used.
The transaction that holds that key is *wounded*: it releases its locks if it has not written. Scripts that may lock on
demand take the cluster's one *script lock* first, so that only one of them runs at a time. If two transactions that
have written still wait for each other, one fails. A script whose declared keys have one slot needs no script lock for
other keys of that slot. It begins when the slot has no locks, and *fences* the slot, which keeps other transactions
out, until it uses a key of another slot.

Requests that arrive together may share one transaction (``groups``).

A transaction that stays on one node and never waits leaves no trace in the ledger (``state/sharding/ledger.py``). A
script that is expected to do so does not even take locks, unless it turns out to need them (``scripts``).

The modules use these further terms:

- A *job* is a request across shards at its coordinator, and its *token* identifies it. Each attempt is a transaction.
- An *input* is a value that a recovery must see again, such as a reading of the clock.
- A *claim* asks for locks on a shard, and a *hold* is the locks that a transaction has there. The *ledger* has the
  holds and the records of unfinished transactions.
- A *notice* is a node's later answer to a message that it has queued. The *ticket* says which claim it answers.
- A *detour* is the node at which a key is locked after it has left a migrating slot.
- The text of a *confined* script shows that it uses only its declared keys.
- A script that has always kept to one slot runs *alone*, which is without locks, and notes its calls in a *journal*. It
  *strays* if it needs a transaction after all.
- A *waiter* is a blocked client of a transaction, as the owner of its keys sees it.
- A *freeze* is a transaction that only locks all shards, for a backup.

Nothing here does I/O. ``machine`` takes requests, ``messages`` and the time, and sends through ``host.Peers``.
"""
