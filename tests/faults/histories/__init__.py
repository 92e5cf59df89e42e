"""Whether a single endpoint is strictly serializable, with real nodes under the faults of ``storm.py`` and
``handovers.py``.

Clients append unique numbers to lists and read whole lists, through any node and in every form that a request can have.
``tests/support/anomalies.py`` checks their history.

The seed chooses requests and faults; the timing is the machine's.
"""
