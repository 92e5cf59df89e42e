"""``endpoint-port``: the cluster as one standalone server, because all connections end at one node, the *front*.

``port.py`` decides where a new connection goes, and ``listening.py`` which ports are open. ``relays.py`` takes a
connection to the front, ``greetings.py`` receives it there, and ``pipes.py`` copies its bytes. A new connection starts
no task: that would cost several times as much as its system calls.
"""
