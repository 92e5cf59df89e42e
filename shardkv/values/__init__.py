"""The data types, independent of keys, clients and the protocol.

Their commands are in ``commands``, their fast paths in ``engine.fast_path``, their snapshot formats in ``persist.rdb``.
"""
