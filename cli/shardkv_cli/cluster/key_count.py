"""Checks that a cluster has the keys that a command has written."""

from collections import defaultdict
from typing import Final

from shardkv.errors import ReplyError

from ..client import Client
from ..exits import Failure
from ..files.rdb_walk import readable
from ..survey.view import parse_info

PORTION: Final = 500


class KeysMissing(Failure):
    """Keys that were written are gone. That alone does not show whether they were lost, or deleted by a client."""


class KeyCount:
    """Looks keys up in batches. DBSIZE would not do, because the cluster may have other keys, and keys expire."""

    def __init__(self) -> None:
        self.found = 0
        self.expired = 0
        self._missing = 0
        self._example = ""
        self._waiting: dict[tuple[Client, int], list[tuple[bytes, int | None]]] = defaultdict(list)
        self._selected: dict[Client, int] = defaultdict(int)

    async def expect(self, owner: Client, database: int, key: bytes, expires_at: int | None) -> None:
        """The key must exist until this Unix time in milliseconds, or for good. Raises Failure."""
        waiting = self._waiting[owner, database]
        waiting.append((key, expires_at))
        if len(waiting) >= PORTION:
            await self._look_up(owner, database)

    async def finish(self) -> None:
        """Look up the remaining keys. Raises Failure if any key was missing."""
        for owner, database in list(self._waiting):
            await self._look_up(owner, database)
        if self._missing:
            raise KeysMissing(f"{self._missing} key(s) are missing afterwards, such as {self._example}")

    async def _look_up(self, owner: Client, database: int) -> None:
        keys = self._waiting.pop((owner, database))
        if self._selected[owner] != database:
            await owner.ask("SELECT", database)
            self._selected[owner] = database
        replies = await owner.many([("EXISTS", key) for key, _ in keys])
        now = await time_of(owner) if 0 in replies else 0
        for (key, expires_at), reply in zip(keys, replies, strict=True):
            if isinstance(reply, ReplyError):
                raise Failure(f"the keys cannot be counted: {owner.address} answered EXISTS with: {reply.text}")
            if reply:
                self.found += 1
            elif expires_at is not None and expires_at <= now:
                self.expired += 1
            else:
                self._missing += 1
                self._example = self._example or f"'{readable(key[:64])}' on {owner.address}"


async def time_of(node: Client) -> int:
    """A node's clock, in Unix milliseconds. Raises Failure."""
    return int(parse_info(await node.text("INFO", "server")).get("server_time_usec", "0")) // 1000


async def evicted_keys(node: Client) -> int:
    """How many keys a node has evicted. Raises Failure."""
    return int(parse_info(await node.text("INFO", "stats")).get("evicted_keys", "0"))
