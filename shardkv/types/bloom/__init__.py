"""Probabilistic types: Bloom and cuckoo filters, count-min sketches, Top-K and t-digests.

Each type's folder has its ``value``, its ``commands``, and its inner ``loops`` in Python and in Cython.
"""

from importlib import import_module

from .declaration import module

for _folder in ("bf", "cuckoo", "cms", "topk", "tdigest"):
    import_module(f".{_folder}.commands", __name__)

__all__ = ["module"]
