"""The stages of a slot's move that depend on the cluster's state.

``handover`` is the moment at which the slot changes its owner, ``losses`` what becomes of the keys that the source has
left. ``succession`` and ``strays`` carry a move across a failover of either side.
"""
