"""Client libraries of several languages through failovers, on three nodes and on Redis with Sentinel.

A program in ``programs`` gets a way to connect and addresses as ``HOST:PORT``: ``endpoint`` with one server, or
``sentinel`` or ``replica`` with the Sentinels. It uses database 3, and takes a step every 20 ms until it is killed.

- A step reads the keys ``a`` and ``b`` with MGET, and expects 1 and 2.
- By ``replica`` it then prints ``ok`` and the first word of ROLE.
- By the other ways it adds its number to the set that the variable ``KEY`` names, and prints ``ok`` and the number.
- A step that fails prints ``error`` and the reason.
"""
