"""Copies the blessings of keys, which DUMP leaves out. That happens whenever keys are compared or copied again."""

from collections.abc import Iterable

from shardkv.keyspace.blessings import bless_request
from shardkv.keyspace.slots import key_slot

from ..survey.view import parse_info
from .changes import Name
from .primary import Primary
from .servers import RequestBatch, error_in, text_of
from .target import Target

#: A key that has gone needs no blessing.
_GONE = "ERR no such key"


class BlessingCopier:
    """For one shard of the source. It asks about keys only once that shard has had a blessed one."""

    def __init__(self) -> None:
        self._is_needed = False

    async def copy(self, keys: Iterable[Name], primary: Primary, target: Target) -> None:
        """Give these keys the blessings that they have on the source now. A later change reaches the target through the
        stream. Raises SourceChanged and Failure."""
        if not self._is_needed:
            (info,) = await primary.ask((0, [b"INFO", b"stats"]))
            self._is_needed = parse_info(text_of(info)).get("blessed_keys", "0") != "0"
        names = list(keys) if self._is_needed else []
        if not names:
            return
        flags = await primary.ask_ignoring(_GONE, [(database, [b"BLESS", b"GET", key]) for database, key in names])
        batches = [
            RequestBatch(key_slot(key), [(database, bless_request(key, blessed=bool(found)))])
            for (database, key), found in zip(names, flags, strict=True)
            if found is not None
        ]
        while batches:
            answers = await target.servers.send(batches)
            failed = [at for at, answer in enumerate(answers) if error_in(answer) not in ("", _GONE)]
            batches = [batches[at] for at in failed]
            await target.back_off(batches, [answers[at] for at in failed])
