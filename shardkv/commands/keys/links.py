"""Values of modules that refer to other keys, as the two ends of a compaction rule do."""

from collections.abc import Collection
from typing import Any

from ...errors import ReplyError
from ...keyspace.slots import key_slot
from ...state.context import Context


def linked_keys(value: Any) -> Collection[bytes]:
    """The keys that a value of any type refers to."""
    linked = getattr(value, "linked_keys", None)
    return () if linked is None else linked()


def require_linked_keys(ctx: Context, key: bytes, value: Any) -> None:
    """Raises TRYAGAIN if a key that the value refers to may be on the other side of a key-by-key migration."""
    sharding = ctx.sharding
    if not (sharding.exported or sharding.imported) or ctx.applying_stream:
        return
    is_open = (slot := key_slot(key)) in sharding.exported or slot in sharding.imported
    if is_open and any(ctx.peek(name) is None for name in linked_keys(value)):
        raise ReplyError("TRYAGAIN Multiple keys request during rehashing of slot")
