"""``endpoint-port``: the cluster as one standalone server, because all connections end at one node, the *front*.

``port.py`` decides where a new connection goes, ``relays.py`` takes it to the front, and ``pipes.py`` copies its bytes.
"""
