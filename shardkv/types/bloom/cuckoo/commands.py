"""The CF commands."""

from functools import partial
from typing import Final

from ....declaration.flags import Flags
from ....declaration.grammar import flag, integer, maybe, value
from ....module import Context, Malformed, ReplyError
from ....resp.numbers import parse_int_or
from ....resp.replies import OK, Reply
from .. import chunks, requests
from ..declaration import ITEM, ITEMS, READ_KEY, WRITE_KEY, command
from ..limits import MAX_BUCKET_SIZE, MAX_EXPANSION, MAX_ITERATIONS
from ..options import BloomOptions
from ..requests import required
from .value import HEADER_LAYOUT, CuckooFilter, power_of_two

_INSERT: Final = WRITE_KEY, maybe(integer("capacity", token="CAPACITY")), maybe(flag("NOCREATE")), flag("ITEMS"), ITEMS
_INSERT_OPTIONS: Final = {b"CAPACITY": True, b"NOCREATE": False}
_SETTINGS: Final = ("BUCKETSIZE", "MAXITERATIONS", "EXPANSION")
#: As in Redis, cf-max-expansions is checked before a request. This many sub-filters stop a request that is under way.
_TABLES_WITHIN_REQUEST: Final = 1024
_ADDED, _PRESENT, _FULL = 1, 0, -1
_BAD_HEADER: Final = "Couldn't create filter!"
_BAD_CHUNK: Final = "Couldn't load chunk!"


def _setting(given: dict[bytes, bytes], name: str, default: int, least: int, most: int) -> int:
    word = given.get(name.encode())
    number = default if word is None else parse_int_or(word, f"Couldn't parse {name}")
    if not least <= number <= most:
        raise ReplyError(f"{name}: value must be an integer between {least} and {most}, inclusive.")
    return number


def _plan(given: dict[bytes, bytes], defaults: BloomOptions) -> CuckooFilter:
    """A filter without a table, from the options of a request."""
    capacity = max(defaults.cf_initial_size, 2 * defaults.cf_bucket_size)
    if b"CAPACITY" in given:
        capacity = parse_int_or(given[b"CAPACITY"], "Bad capacity")
    iterations = _setting(given, "MAXITERATIONS", defaults.cf_max_iterations, 1, MAX_ITERATIONS)
    bucket_size = _setting(given, "BUCKETSIZE", defaults.cf_bucket_size, 1, MAX_BUCKET_SIZE)
    expansion = _setting(given, "EXPANSION", defaults.cf_expansion_factor, 0, MAX_EXPANSION)
    if capacity < 2 * bucket_size:
        raise ReplyError("Capacity must be at least (BucketSize * 2)")
    return CuckooFilter(power_of_two(capacity // bucket_size), bucket_size, iterations, power_of_two(expansion))


def _default_values(options: BloomOptions) -> tuple[int, ...]:
    return options.cf_initial_size, options.cf_bucket_size, options.cf_max_iterations, options.cf_expansion_factor


def _create(ctx: Context, key: bytes, cuckoo: CuckooFilter) -> CuckooFilter:
    _grow(ctx, cuckoo)
    requests.store(ctx, key, cuckoo)
    if _default_values(requests.defaults(ctx)) != _default_values(requests.STANDARD):
        ctx.replicate(b"CF.LOADCHUNK", key, b"%d" % chunks.HEADER, cuckoo.header())
    return cuckoo


def _grow(ctx: Context, cuckoo: CuckooFilter) -> None:
    more = cuckoo.table_bytes(len(cuckoo.tables))
    requests.check_size(ctx, "ERR Insufficient memory to create filter", more, cuckoo.nbytes)
    cuckoo.grow()


def _check_expansions(ctx: Context, cuckoo: CuckooFilter, at_least: int) -> None:
    if len(cuckoo.tables) >= max(at_least, ctx.options(BloomOptions).cf_max_expansions) and not ctx.applying_stream:
        raise ReplyError("Maximum expansions reached")


def _add(ctx: Context, cuckoo: CuckooFilter, item: bytes, *, unique: bool, single: bool) -> int:
    if unique and cuckoo.count(item):
        return _PRESENT
    while not cuckoo.insert(item):
        if not cuckoo.expansion:
            if single:
                raise ReplyError("Filter is full")
            return _FULL
        _check_expansions(ctx, cuckoo, _TABLES_WITHIN_REQUEST)
        _grow(ctx, cuckoo)
    return _ADDED


def _insert(ctx: Context, words: list[bytes], *, unique: bool, single: bool) -> list[Reply]:
    given, first = ({}, 2) if single else requests.insert_options(ctx, words, _INSERT_OPTIONS)
    if given and not ctx.applying_stream:
        _plan(given, requests.defaults(ctx))  # an invalid capacity is an error even if the filter exists
    cuckoo = ctx.edit(words[1], CuckooFilter)
    if cuckoo is not None:
        _check_expansions(ctx, cuckoo, 2)  # a filter that has never grown accepts items
    elif b"NOCREATE" not in given:
        cuckoo = _create(ctx, words[1], _plan(given, requests.defaults(ctx)))
    return requests.add_items(ctx, words, first, partial(_add, ctx, required(cuckoo), unique=unique, single=single))


def _counts(ctx: Context, words: list[bytes]) -> list[int]:
    cuckoo = requests.ignoring_type(ctx.read, words[1], CuckooFilter)
    return [0 if cuckoo is None else cuckoo.count(item) for item in words[2:]]


@command(
    "CF.RESERVE",
    WRITE_KEY,
    integer("capacity"),
    *(maybe(integer(name.lower(), token=name)) for name in _SETTINGS),
    complexity="O(N)",
)
def reserve(ctx: Context, words: list[bytes]) -> Reply:
    """Creates an empty cuckoo filter."""
    if len(words) % 2 == 0:
        raise ctx.command.arity_error()
    given = {words[index].upper(): words[index + 1] for index in reversed(range(3, len(words), 2))}  # the first wins
    cuckoo = _plan(given | {b"CAPACITY": words[2]}, requests.defaults(ctx))
    if ctx.edit(words[1], CuckooFilter) is not None:
        raise ReplyError("ERR item exists")
    _create(ctx, words[1], cuckoo)
    return OK


@command("CF.ADD", WRITE_KEY, ITEM)
def add(ctx: Context, words: list[bytes]) -> Reply:
    """Adds an item to a cuckoo filter, even if it is already present. The filter is created if needed."""
    return _insert(ctx, words, unique=False, single=True) == [_ADDED]


@command("CF.ADDNX", WRITE_KEY, ITEM)
def addnx(ctx: Context, words: list[bytes]) -> Reply:
    """Adds an item to a cuckoo filter unless it is probably present. Returns whether it was added."""
    return _insert(ctx, words, unique=True, single=True) == [_ADDED]


@command("CF.INSERT", *_INSERT, complexity="O(N)")
def insert(ctx: Context, words: list[bytes]) -> Reply:
    """Adds items to a cuckoo filter. Returns for each 1, or -1 if the filter is full (in RESP3 true or false)."""
    replies = _insert(ctx, words, unique=False, single=False)
    return [reply == _ADDED if isinstance(reply, int) else reply for reply in replies] if ctx.resp3 else replies


@command("CF.INSERTNX", *_INSERT, complexity="O(N)")
def insertnx(ctx: Context, words: list[bytes]) -> Reply:
    """Adds new items to a cuckoo filter. Returns for each 1, 0 if it is probably present, or -1 if the filter is
    full."""
    return _insert(ctx, words, unique=True, single=False)


@command("CF.EXISTS", READ_KEY, ITEM)
def exists(ctx: Context, words: list[bytes]) -> Reply:
    """Returns whether an item is probably in a cuckoo filter."""
    return _counts(ctx, words)[0] > 0


@command("CF.MEXISTS", READ_KEY, ITEMS, complexity="O(N)")
def mexists(ctx: Context, words: list[bytes]) -> Reply:
    """Returns for each item whether it is probably in a cuckoo filter."""
    return [found > 0 for found in _counts(ctx, words)]


@command("CF.COUNT", READ_KEY, ITEM)
def count(ctx: Context, words: list[bytes]) -> Reply:
    """Returns an upper bound on how many times an item is in a cuckoo filter."""
    return _counts(ctx, words)[0]


@command("CF.DEL", WRITE_KEY, ITEM, flags=Flags.WRITE | Flags.FAST)
def delete(ctx: Context, words: list[bytes]) -> Reply:
    """Removes one occurrence of an item from a cuckoo filter. Returns whether there was one."""
    deleted = required(requests.ignoring_type(ctx.edit, words[1], CuckooFilter), "Not found").delete(words[2])
    ctx.touch(words[1], None)
    return deleted


@command("CF.COMPACT", WRITE_KEY, complexity="O(N)", flags=Flags.WRITE)
def compact(ctx: Context, words: list[bytes]) -> Reply:
    """Moves items into older sub-filters of a cuckoo filter, and frees the newest ones if they become empty."""
    cuckoo = required(requests.ignoring_type(ctx.edit, words[1], CuckooFilter), "Cuckoo filter was not found")
    cuckoo.compact(thorough=True)
    ctx.touch(words[1], None)
    return OK


@command("CF.INFO", READ_KEY)
def info(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the size, counts and parameters of a cuckoo filter."""
    cuckoo = required(ctx.read(words[1], CuckooFilter))
    fields = {
        "Size": 40 + 16 * len(cuckoo.tables) + cuckoo.nbytes,  # with the overhead that it has in Redis
        "Number of buckets": cuckoo.buckets,
        "Number of filters": len(cuckoo.tables),
        "Number of items inserted": cuckoo.items,
        "Number of items deleted": cuckoo.deletions,
        "Bucket size": cuckoo.bucket_size,
        "Expansion rate": cuckoo.expansion,
        "Max iterations": cuckoo.iterations,
    }
    return requests.info_reply(fields)


@command("CF.DEBUG", READ_KEY)
def debug(ctx: Context, words: list[bytes]) -> Reply:
    """Describes a cuckoo filter in one line."""
    cuckoo = required(ctx.read(words[1], CuckooFilter))
    return (
        f"bktsize:{cuckoo.bucket_size} buckets:{cuckoo.buckets} items:{cuckoo.items} deletes:{cuckoo.deletions} "
        f"filters:{len(cuckoo.tables)} max_iterations:{cuckoo.iterations} expansion:{cuckoo.expansion}"
    ).encode()


@command("CF.SCANDUMP", READ_KEY, integer("iterator"), complexity="O(N)")
def scandump(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the next iterator and a chunk of a cuckoo filter. Start with 0; the dump ends when 0 is returned."""
    iterator = parse_int_or(words[2], "Invalid position", least=0)
    cuckoo = required(ctx.read(words[1], CuckooFilter))
    if cuckoo.items and iterator == 0:
        return [chunks.HEADER, cuckoo.header()]
    place = chunks.locate(cuckoo.tables, iterator)
    if not cuckoo.items or place is None:
        return [0, None]
    table, offset = place
    chunk = chunks.chunk_at(table, offset if len(table) > chunks.CHUNK_BYTES else 0)  # Redis sends a small table whole
    return [iterator + len(chunk), chunk]


@command("CF.LOADCHUNK", WRITE_KEY, integer("iterator"), value("data"), complexity="O(N)")
def loadchunk(ctx: Context, words: list[bytes]) -> Reply:
    """Restores a chunk that CF.SCANDUMP returned."""
    key, iterator, data = words[1], parse_int_or(words[2], "Invalid position", least=1), words[3]
    cuckoo = ctx.edit(key, CuckooFilter)
    if iterator == chunks.HEADER:
        if cuckoo is not None:
            raise ReplyError("ERR item exists")
        return requests.store(ctx, key, _from_header(ctx, data))
    table, offset = required(chunks.locate(required(cuckoo).tables, iterator - len(data)), _BAD_CHUNK)
    if not 0 < len(data) <= len(table) - offset:
        raise ReplyError(_BAD_CHUNK)
    table[offset : offset + len(data)] = data
    ctx.touch(key, None)
    return OK


def _from_header(ctx: Context, header: bytes) -> CuckooFilter:
    if len(header) != HEADER_LAYOUT.size:
        raise ReplyError("Invalid header")
    try:
        cuckoo, tables = CuckooFilter.from_header(header)
    except Malformed:
        raise ReplyError(_BAD_HEADER) from None
    requests.check_size(ctx, _BAD_HEADER, sum(map(cuckoo.table_bytes, range(tables))))
    for _ in range(tables):
        cuckoo.grow()
    return cuckoo
