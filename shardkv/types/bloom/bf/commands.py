"""The BF commands."""

from functools import partial
from typing import Final

from ....declaration.grammar import double, flag, integer, maybe, one_of, value
from ....module import Context, Malformed, ReplyError
from ....resp.numbers import parse_int_or
from ....resp.replies import OK, Reply
from .. import chunks, requests
from ..declaration import ITEM, ITEMS, READ_KEY, WRITE_KEY, command
from ..limits import MAX_COUNT, MAX_UINT32
from ..options import BloomOptions
from ..requests import parse_float_or, required
from .layer import Layer
from .value import BloomFilter

#: Error rate, capacity, expansion, and whether the filter grows.
type Shape = tuple[float, int, int, bool]

_EXPANSION: Final = maybe(integer("expansion", token="EXPANSION"))
_NONSCALING: Final = maybe(flag("NONSCALING"))
_INSERT_OPTIONS: Final = {
    b"CAPACITY": True,
    b"ERROR": True,
    b"EXPANSION": True,
    b"NOCREATE": False,
    b"NONSCALING": False,
}
_INFO_FIELDS: Final = {
    b"CAPACITY": "Capacity",
    b"SIZE": "Size",
    b"FILTERS": "Number of filters",
    b"ITEMS": "Number of items inserted",
    b"EXPANSION": "Expansion rate",
}
_TOO_LARGE: Final = "ERR Insufficient memory to create filter"
_BAD_DATA: Final = "ERR received bad data"


def _shape(given: dict[bytes, bytes], defaults: BloomOptions) -> Shape:
    """The parameters of a new filter, from options in the form of BF.INSERT."""
    error, capacity, expansion = defaults.bf_error_rate, defaults.bf_initial_size, defaults.bf_expansion_factor
    if b"ERROR" in given:
        error = parse_float_or(given[b"ERROR"], "Bad error rate")
    if b"CAPACITY" in given:
        capacity = parse_int_or(given[b"CAPACITY"], "Bad capacity")
    if b"EXPANSION" in given:
        expansion = parse_int_or(given[b"EXPANSION"], "Bad expansion", most=MAX_UINT32)
    if not 0 < error < 1 or capacity < 1 or (b"EXPANSION" in given and expansion < 1):
        raise ReplyError("Bad argument received")
    return error, capacity, expansion, expansion > 0 and b"NONSCALING" not in given


def _create(ctx: Context, key: bytes, given: dict[bytes, bytes]) -> BloomFilter:
    error, capacity, expansion, scaling = shape = _shape(given, requests.defaults(ctx))
    bloom = BloomFilter(expansion, scaling)
    _grow(ctx, bloom, capacity, error / 2 if scaling else error)
    requests.store(ctx, key, bloom)
    if shape != _shape(given, requests.STANDARD):
        ctx.replicate(b"BF.LOADCHUNK", key, b"%d" % chunks.HEADER, bloom.header())
    return bloom


def _grow(ctx: Context, bloom: BloomFilter, capacity: int, error: float) -> None:
    if not error or bloom.capacity + capacity > MAX_COUNT:
        raise ReplyError("ERR problem inserting into filter: the next error rate or capacity is out of range")
    layer = Layer.sized_for(capacity, error)
    requests.check_size(ctx, _TOO_LARGE, layer.nbytes, bloom.nbytes)
    bloom.append(layer)


def _add(ctx: Context, bloom: BloomFilter, item: bytes) -> Reply:
    added = bloom.add(item)
    if added is not None:
        return added
    if not bloom.scaling:
        return ReplyError("ERR non scaling filter is full")
    last = bloom.layers[-1]
    _grow(ctx, bloom, last.capacity * bloom.expansion, last.error / 2)
    return bloom.add(item)


def _insert(ctx: Context, words: list[bytes], given: dict[bytes, bytes], first: int) -> list[Reply]:
    bloom = ctx.edit(words[1], BloomFilter)
    if bloom is None and b"NOCREATE" not in given:
        bloom = _create(ctx, words[1], given)
    return requests.add_items(ctx, words, first, partial(_add, ctx, required(bloom)))


def _reserve_options(words: list[bytes]) -> dict[bytes, bytes]:
    """BF.RESERVE's arguments in the form of BF.INSERT. As in Redis, unknown words are ignored."""
    if not 0 < parse_float_or(words[2], "ERR bad error rate") < 1:
        raise ReplyError("ERR (0 < error rate range < 1) ")
    if parse_int_or(words[3], "ERR bad capacity") < 1:
        raise ReplyError("ERR (capacity should be larger than 0)")
    given = {b"ERROR": words[2], b"CAPACITY": words[3]}
    if requests.find_token(words, b"NONSCALING", 4):
        given[b"NONSCALING"] = b""
    if index := requests.find_token(words, b"EXPANSION", 4):
        if index + 1 == len(words):
            raise ReplyError("ERR no expansion")
        if b"NONSCALING" in given:
            raise ReplyError("Nonscaling filters cannot expand")
        if parse_int_or(words[index + 1], "ERR bad expansion", most=MAX_UINT32) < 1:
            raise ReplyError("ERR expansion should be greater or equal to 1")
        given[b"EXPANSION"] = words[index + 1]
    return given


@command("BF.RESERVE", WRITE_KEY, double("error_rate"), integer("capacity"), _EXPANSION, _NONSCALING, complexity="O(N)")
def reserve(ctx: Context, words: list[bytes]) -> Reply:
    """Creates an empty Bloom filter for a rate of false positives and a number of items."""
    if len(words) > 7:
        raise ctx.command.arity_error()
    given = _reserve_options(words)
    if ctx.edit(words[1], BloomFilter) is not None:
        raise ReplyError("ERR item exists")
    _create(ctx, words[1], given)
    return OK


@command("BF.ADD", WRITE_KEY, ITEM)
def add(ctx: Context, words: list[bytes]) -> Reply:
    """Adds an item to a Bloom filter, which is created if needed. Returns whether the item is new."""
    return _insert(ctx, words, {}, 2)[0]


@command("BF.MADD", WRITE_KEY, ITEMS, complexity="O(N)")
def madd(ctx: Context, words: list[bytes]) -> Reply:
    """Adds items to a Bloom filter, which is created if needed. Returns for each whether it is new."""
    return _insert(ctx, words, {}, 2)


@command(
    "BF.INSERT",
    WRITE_KEY,
    maybe(integer("capacity", token="CAPACITY")),
    maybe(double("error", token="ERROR")),
    _EXPANSION,
    maybe(flag("NOCREATE")),
    _NONSCALING,
    flag("ITEMS"),
    ITEMS,
    complexity="O(N)",
)
def insert(ctx: Context, words: list[bytes]) -> Reply:
    """Adds items to a Bloom filter, which is created with the given parameters if needed."""
    given, first = requests.insert_options(ctx, words, _INSERT_OPTIONS)
    _shape(given, requests.STANDARD)  # invalid parameters are an error even if the filter exists
    return _insert(ctx, words, given, first)


@command("BF.EXISTS", READ_KEY, ITEM)
def exists(ctx: Context, words: list[bytes]) -> Reply:
    """Returns whether an item was probably added to a Bloom filter."""
    return mexists(ctx, words)[0]


@command("BF.MEXISTS", READ_KEY, ITEMS, complexity="O(N)")
def mexists(ctx: Context, words: list[bytes]) -> Reply:
    """Returns for each item whether it was probably added to a Bloom filter."""
    bloom = requests.ignoring_type(ctx.read, words[1], BloomFilter)
    return [bloom is not None and item in bloom for item in words[2:]]


@command("BF.CARD", READ_KEY, since="2.4.4")
def card(ctx: Context, words: list[bytes]) -> Reply:
    """Returns how many items a Bloom filter has accepted as new."""
    bloom = ctx.read(words[1], BloomFilter)
    return 0 if bloom is None else bloom.items


@command("BF.INFO", READ_KEY, maybe(one_of("field", *(flag(token.decode()) for token in _INFO_FIELDS))))
def info(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the capacity, size, sub-filters, items and expansion of a Bloom filter, or one of them."""
    if len(words) > 3:
        raise ctx.command.arity_error()
    bloom = required(ctx.read(words[1], BloomFilter))
    size = 32 + 64 * len(bloom.layers) + bloom.nbytes  # with the overhead that it has in Redis
    values = bloom.capacity, size, len(bloom.layers), bloom.items, bloom.expansion if bloom.scaling else None
    fields = dict(zip(_INFO_FIELDS.values(), values, strict=True))
    if len(words) == 2:
        return requests.info_reply(fields)
    name = required(_INFO_FIELDS.get(words[2].upper()), "Invalid information value")
    return requests.info_reply({name: fields[name]}) if ctx.resp3 else [fields[name]]


@command("BF.DEBUG", READ_KEY)
def debug(ctx: Context, words: list[bytes]) -> Reply:
    """Describes each sub-filter of a Bloom filter."""
    bloom = required(ctx.read(words[1], BloomFilter))
    line = b"bytes:%d bits:%d hashes:%d hashwidth:64 capacity:%d size:%d ratio:%g"
    lines = [line % (it.nbytes, it.bits, it.hashes, it.capacity, it.items, it.error) for it in bloom.layers]
    return [b"size:%d" % bloom.items, *lines]


@command("BF.SCANDUMP", READ_KEY, integer("iterator"), complexity="O(N)")
def scandump(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the next iterator and a chunk of a Bloom filter. Start with 0; the dump ends when 0 is returned."""
    bloom = required(ctx.read(words[1], BloomFilter))
    iterator = parse_int_or(words[2], "Second argument must be numeric")
    if iterator == 0:
        return [chunks.HEADER, bloom.header()]
    place = chunks.locate(bloom.arrays, iterator)
    if place is None:
        return [0, b""]
    chunk = chunks.chunk_at(*place)
    return [iterator + len(chunk), chunk]


@command("BF.LOADCHUNK", WRITE_KEY, integer("iterator"), value("data"), complexity="O(N)")
def loadchunk(ctx: Context, words: list[bytes]) -> Reply:
    """Restores a chunk that BF.SCANDUMP returned."""
    key, iterator, data = words[1], parse_int_or(words[2], "ERR Second argument must be numeric"), words[3]
    bloom = ctx.edit(key, BloomFilter)
    if bloom is None and iterator == chunks.HEADER:
        return requests.store(ctx, key, _from_header(ctx, data))
    arrays = required(bloom).arrays
    if iterator < max(1, len(data)):
        raise ReplyError(_BAD_DATA)
    array, offset = required(chunks.locate(arrays, iterator - len(data)), "ERR invalid offset - no link found")
    if offset + len(data) > len(array):
        raise ReplyError("ERR invalid chunk - Too big for current filter")
    array[offset : offset + len(data)] = data
    ctx.touch(key, None)
    return OK


def _from_header(ctx: Context, header: bytes) -> BloomFilter:
    try:
        bloom, layers = BloomFilter.from_header(header)
    except Malformed:
        raise ReplyError(_BAD_DATA) from None
    requests.check_size(ctx, _BAD_DATA, sum(layer.nbytes for layer in layers))
    for layer in layers:
        bloom.append(layer)
    return bloom
