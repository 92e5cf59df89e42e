"""Writes of all types, crossed with restarts, failovers, eviction and migrations.

The *model* is an engine in this process to which nothing happens. It gets every write that the cluster has executed,
and after each scene the replies, keys and query results of the cluster must be the model's. A new type is one entry in
``workload.KINDS``, and a new operation one function in ``scenes``.
"""
