"""The indexes of an engine, and their aliases. The query engine is imported when the first one is created."""

from collections.abc import Iterable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Final

from shardkv.acl.selector import READ, WRITE, Selector
from shardkv.cluster.proxy.remote_requests import LOCKED
from shardkv.module import Context, Keyspace, Reader, ReplyError, Service, Writer
from shardkv.values.globs import glob

from .arguments import shown
from .info_sections import RANKED, info_sections, statistics_of
from .options import SearchOptions
from .scans import Scans
from .tally import Tally

if TYPE_CHECKING:
    from .index import Index
    from .schema import Schema

UNKNOWN_INDEX: Final = "Unknown index name"
#: Document ids have 32 bits. An index that has nearly used them up is built again.
LAST_ID: Final = (1 << 32) - (1 << 26)
#: Listing this many keys costs less than a background scan of them.
_LISTED_AT_ONCE: Final = 256
#: About what a key takes while it waits for an index.
_WAITING_KEY_BYTES: Final = 100


class Indexes(Service, name="ft_index0", version=23):
    """Only definitions are saved and replicated: every node indexes its own keys."""

    def __init__(self, keyspace: Keyspace) -> None:
        super().__init__(keyspace)
        self.indexes: dict[bytes, Index] = {}
        self.aliases: dict[bytes, bytes] = {}
        self._sizes = Tally(_sizes_of, ("documents",))
        self.statistics = Tally(statistics_of, RANKED)
        self._scans = Scans(keyspace)
        self._ticking: dict[Index, None] = {}  #: those that may have something to do in ``tick``
        self._expiring = False  #: the shards are being asked about temporary indexes

    def find(self, name: bytes) -> Index | None:
        """The index with this name or alias."""
        return self.indexes.get(name if name in self.indexes else self.aliases.get(name, name))

    def create(self, schema: Schema) -> Index:
        """Add an index, and start to index the keys that exist."""
        index = self._add(schema)
        if schema.skip_initial_scan:
            return index
        if self.keyspace.size(0) > _LISTED_AT_ONCE:
            index.backlog.start_scan()
        else:
            prefixes = tuple(schema.prefixes)
            index.backlog.note(key for keys in self.keyspace.scan(0) for key in keys if key.startswith(prefixes))
        return index

    def drop(self, index: Index) -> list[bytes]:
        """Remove an index and its aliases, which are returned."""
        self._close(self.indexes.pop(index.schema.name))
        aliases = [alias for alias, name in self.aliases.items() if name == index.schema.name]
        for alias in aliases:
            del self.aliases[alias]
        return aliases

    def _add(self, schema: Schema) -> Index:
        from .index import Index

        index = self.indexes[schema.name] = Index(schema, self.keyspace, self._scans, self._outdate)
        self.keyspace.follow_for(index, schema.prefixes)
        for tally in (self._sizes, self.statistics):
            tally.sums()  # the first measure costs most, and must not fall on another request
        return index

    def _outdate(self, index: Index) -> None:
        if index.needs_ticks or index.last_id > LAST_ID:
            self._ticking[index] = None
        self._sizes.note(index)
        self.statistics.note(index)

    def _close(self, index: Index) -> None:
        index.close()
        self.keyspace.unfollow_for(index, index.schema.prefixes)
        self._ticking.pop(index, None)
        self._sizes.remove(index)
        self.statistics.remove(index)

    def _rebuild(self, index: Index) -> None:
        self._close(index)
        self._add(index.schema).backlog.start_scan(rebuild=True)

    def changed(self, db: int, keys: Iterable[bytes]) -> None:
        if db == 0 and len(self.indexes) == 1:
            next(iter(self.indexes.values())).backlog.note(keys)
        elif db == 0:
            covered: dict[Index, list[bytes]] = {}
            for key in keys:
                for index in self.keyspace.followed.owners_of(key):
                    covered.setdefault(index, []).append(key)
            for index, its_keys in covered.items():
                index.backlog.note(its_keys)

    def emptied(self, db: int) -> None:
        if db == 0:
            for index in self.indexes.values():
                self._close(index)
            self.indexes, self.aliases = {}, {}

    def swapped(self, a: int, b: int) -> None:
        if a != b and 0 in (a, b):
            self.loaded()

    def loaded(self) -> None:
        for index in list(self.indexes.values()):
            self._rebuild(index)

    def tick(self) -> None:
        ticking, self._ticking = self._ticking, {index: None for index in self._ticking if index.needs_ticks}
        for index in ticking:
            if not self.keyspace.may_write:  # a replica does not see its primary's queries
                index.used_at = self.keyspace.now
            if index.last_id > LAST_ID:
                self._rebuild(index)
            else:
                index.backlog.resume()
                index.sweep_if_due()
        if not self._expiring and (idle := list(filter(self.is_idle, (index.schema.name for index in ticking)))):
            self._expiring = True
            self.keyspace.ask_shards([b"_FT.INUSE", *idle], partial(self._expire, idle))

    def is_idle(self, name: bytes) -> bool:
        """Whether an index is temporary, and this node has not used it for its time."""
        index = self.indexes.get(name)
        if index is None or index.schema.temporary is None or index.expiry_paused:
            return False
        return self.keyspace.now - index.used_at >= index.schema.temporary * 1000

    def _expire(self, idle: list[bytes], in_use: list[list[bytes]] | ReplyError) -> None:
        """Drop the indexes that no shard is using. After an error the next tick asks again."""
        self._expiring = False
        if not isinstance(in_use, ReplyError) and (unused := set(idle).difference(*in_use)):
            self.keyspace.ask_shards([b"_FT.EXPIRE", *sorted(unused)], lambda replies: None)

    def is_empty(self) -> bool:
        return not self.indexes

    def save(self, out: Writer) -> None:
        from .snapshot import save_definitions

        aliases: dict[bytes, list[bytes]] = {name: [] for name in self.indexes}
        for alias, name in self.aliases.items():
            aliases[name].append(alias)
        save_definitions(out, [(index.schema, aliases[name]) for name, index in self.indexes.items()])

    def load(self, source: Reader, version: int) -> None:
        from .snapshot import load_definitions

        for schema, aliases in load_definitions(source, version):
            self._add(schema)
            self.aliases |= dict.fromkeys(aliases, schema.name)

    def rewrite(self) -> Iterator[list[bytes]]:
        for index in self.indexes.values():
            from .definition_requests import requests_of

            yield from requests_of(index.schema)
        yield from ([b"FT.ALIASUPDATE", alias, name] for alias, name in self.aliases.items())

    def memory(self) -> int:
        """Eviction must see its effect at once, or it would go on to the last key. So documents beyond the number of
        keys do not count, although their deletion is not indexed yet."""
        size, documents = self._sizes.sums()["bytes"], self._sizes.extremes("documents")[1]
        indexed = size * min(documents, self.keyspace.size(0)) // max(1, documents)
        return indexed + self._sizes.sums()["own bytes"] + _WAITING_KEY_BYTES * self.keyspace.deferred

    def info(self) -> dict[str, object]:
        return info_sections(self.statistics, self.keyspace.options(SearchOptions))


def _sizes_of(index: Index) -> dict[str, int]:
    return {"bytes": index.live_memory(), "own bytes": index.own_memory(), "documents": len(index.keys)}


def _covers(selector: Selector, prefix: bytes, need: int) -> bool:
    """Whether a key pattern matches the prefix and ends in a star, so that it matches whatever follows."""
    return selector.all_keys or any(
        granted & need == need and (pattern == b"*" or (_ends_in_star(pattern) and glob(pattern)(prefix)))
        for pattern, granted in selector.keys.items()
    )


def _ends_in_star(pattern: bytes) -> bool:
    plain = pattern.replace(b"\\\\", b"_").replace(b"\\*", b"_").replace(b"\\]", b"_").replace(b"\\[", b"_")
    return plain.endswith(b"*") and plain.rfind(b"[") <= plain.rfind(b"]")


def check_rights(ctx: Context, schema: Schema, *, write: bool = False) -> None:
    """Refuse a user who may not read, or write, every key that the index can contain."""
    user, scope, need = ctx.session.user, ctx.session.key_scope, READ | WRITE if write else READ
    if scope is None and (user is None or user.unrestricted):
        return
    for selectors in ([] if user is None else user.selectors, [] if scope is None else [scope]):
        if selectors and not all(any(_covers(each, prefix, need) for each in selectors) for prefix in schema.prefixes):
            raise ReplyError("NOPERM User does not have the required permissions to query the index")


def open_index(ctx: Context, name: bytes, missing: str = "") -> Index:
    """The index with this name or alias, for a command that uses it. ``missing`` is the error if there is none."""
    index = ctx.service(Indexes).find(name)
    if index is None:
        raise ReplyError(missing or f"{shown(name)}: no such index")
    check_rights(ctx, index.schema)
    index.uses += 1
    index.used_at = ctx.now
    return index


def open_for_query(ctx: Context, name: bytes, missing: str = "") -> Index:
    """``open_index`` for a command that waits for the scan of existing keys. That would delay all clients who share a
    connection between two nodes, so the other node gets the error that makes it ask again on a dedicated one."""
    index = open_index(ctx, name, missing)
    if ctx.session.shares_link and index.backlog.scanning and not ctx.inside:
        raise ReplyError(LOCKED)
    return index
