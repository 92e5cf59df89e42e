"""Whether a single endpoint is strictly serializable, with real nodes under the faults of ``storm.py``.

Clients append unique numbers to lists and read whole lists, through any node and in every form that a request can have.
A list's final value is the order of its writes, so each read shows which transactions came before it and which after.
The history is right if these dependencies and real time together have no cycle. This is the list-append check of
Jepsen's Elle.

The seed chooses requests and faults; the timing is the machine's.
"""
