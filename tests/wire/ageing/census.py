"""A module that lets a test make a node's objects old, and count them."""

import gc
import json
import os
import sys
from collections import Counter

from trio._core._run import GLOBAL_RUN_CONTEXT

from shardkv.module import Context, Module

module = Module("census", version="1.0.0")
_leaked = []


@module.command("CENSUS.AGE")
def age(ctx: Context) -> int:
    """Moves all live objects into the generation that a node never collects."""
    return gc.collect(1)


@module.command("CENSUS.LEAK")
def leak(ctx: Context) -> int:
    """Leaves an old cycle of references, and keeps many objects."""
    _leaked.extend(object() for _ in range(10_000))
    cycle = []
    cycle.append(cycle)
    return gc.collect(1)


@module.command("CENSUS.TAKE")
def take(ctx: Context) -> str:
    """Frees the old garbage. Returns its types, and the numbers of objects, descriptors and threads that remain."""
    gc.collect(1)
    gc.set_debug(gc.DEBUG_SAVEALL)
    gc.collect()
    garbage = Counter(type(each).__name__ for each in gc.garbage)
    gc.set_debug(0)
    del gc.garbage[:]
    GLOBAL_RUN_CONTEXT.runner.deadlines._prune()  # Trio keeps up to a thousand timeouts that are over.
    gc.collect()
    sys._clear_type_cache()  # It keeps the names of attributes alive.
    descriptors, threads = (len(os.listdir(f"/proc/self/{name}")) for name in ("fd", "task"))
    return json.dumps([garbage, {"objects": sys.getallocatedblocks(), "descriptors": descriptors, "threads": threads}])
