"""The steps of a slot migration that depend on the cluster's state.

``handover`` and ``taking`` change the slot's owner. ``losses`` decides what happens to the keys on the source.
``succession`` and ``strays`` keep a migration correct when the source or the target fails over.
"""
