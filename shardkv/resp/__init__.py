"""The wire protocol: parsing requests, encoding replies, and numbers as Redis writes them.

The fast path has a parser and an encoder of its own, in ``engine.fast_path``.
"""
