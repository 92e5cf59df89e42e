"""Random values of every type, for the tests of snapshots."""

from hypothesis import strategies as st

from shardkv.config import Config
from shardkv.engine.modules.tables import load_config
from shardkv.types.vectors.codes import Coding, singles
from shardkv.types.vectors.projection import Projection
from shardkv.types.vectors.value import VectorSet
from shardkv.values.hashes import HashValue
from shardkv.values.lists import ListValue
from shardkv.values.sets import SetValue
from shardkv.values.streams import StreamValue
from shardkv.values.streams.groups import UNKNOWN, Group
from shardkv.values.streams.ids import make_id
from shardkv.values.zsets import ZSetValue

ROOMY = load_config()


NOW = 4_000_000_000_000  # far ahead of any clock: a real node that is given such hashes expires no field


def a_config() -> Config:
    """Limits so low that small values cross them."""
    config = load_config()
    config.set(
        [
            (b"list-max-listpack-size", b"5"),
            (b"hash-max-listpack-entries", b"6"),
            (b"zset-max-listpack-entries", b"6"),
            (b"set-max-listpack-entries", b"6"),
            (b"set-max-intset-entries", b"6"),
        ]
    )
    return config


CONFIG = a_config()
WORD = st.one_of(
    st.binary(max_size=6),
    st.integers(-(2**64), 2**64).map(lambda number: b"%d" % number),
    st.integers(-9, 200).map(lambda number: b"%d" % number),
    st.integers(1, 400).map(lambda size: b"ab" * size),
)
WORDS = st.lists(WORD, min_size=1, max_size=14)
DIFFERENT = st.lists(WORD, min_size=1, max_size=14, unique=True)
SCORE = st.floats(allow_nan=False) | st.integers(-5, 5).map(float)


@st.composite
def hashes(draw: st.DrawFn) -> HashValue:
    """Hashes, some of whose fields expire."""
    fields = draw(DIFFERENT)
    value = HashValue.of([word for field in fields for word in (field, draw(WORD))], CONFIG)
    for field in fields:
        if draw(st.booleans()):
            value.expire_at(field, NOW + draw(st.integers(0, 2**30)))
    return value


@st.composite
def streams(draw: st.DrawFn) -> StreamValue:
    """Streams in several nodes, with deleted entries, groups and pending entries."""
    value = StreamValue()
    id = make_id(draw(st.integers(0, 2**63)), draw(st.integers(0, 2**64 - 100)))
    ids = []
    for _ in range(draw(st.integers(0, 12))):
        id += draw(st.sampled_from([1, 2, 1 << 64, 3 << 64]))
        same = draw(st.booleans())
        words = [b"f", draw(WORD)] if same else draw(st.lists(WORD, min_size=2, max_size=2)) * 2
        value.append(id, words, max_entries=4, max_bytes=0)
        ids.append(id)
    if ids:
        value.delete(draw(st.lists(st.sampled_from(ids), max_size=6)))
    for name in draw(st.lists(WORD, max_size=2, unique=True)):
        group = value.add_group(name, Group(id, draw(st.sampled_from([UNKNOWN, 0, 3]))))
        for reader in draw(st.lists(WORD, max_size=2, unique=True)):
            consumer = group.add_consumer(reader, NOW)
            consumer.active = NOW
            for pending in draw(st.lists(st.sampled_from(ids), max_size=4)) if ids else []:
                group.deliver(pending, consumer, NOW, draw(st.integers(0, 100)))
    return value


@st.composite
def vector_sets(draw: st.DrawFn) -> VectorSet:
    """Vector sets in all forms, some of whose elements have attributes, after some removals."""
    coding = draw(st.sampled_from(Coding))
    projection = draw(st.sampled_from([None, Projection.usual(5, 3)]))
    value = VectorSet(3, coding, draw(st.sampled_from([4, 16])), projection)
    names = draw(DIFFERENT)
    for name in names:
        value.add(name, singles(draw(st.tuples(*[st.integers(-3, 3)] * 3))), 20)
        value.describe(name, draw(st.sampled_from([b"", b'{"a":1}'])))
    for name in draw(st.lists(st.sampled_from(names[1:]), unique=True)) if names[1:] else []:
        value.remove(name)
    return value


STRING = WORD | st.integers(-(2**63), 2**63 - 1) | WORD.map(bytearray)
LIST = WORDS.map(lambda words: ListValue.of(words, CONFIG.list_max_listpack_size))
SET = DIFFERENT.map(lambda words: SetValue.collected(words, CONFIG))
INTSET = st.lists(st.integers(-(2**63), 2**63 - 1), min_size=1, max_size=9, unique=True).map(
    lambda numbers: SetValue.collected([b"%d" % number for number in numbers], CONFIG)
)
ZSET = st.dictionaries(WORD, SCORE, min_size=1, max_size=14).map(lambda scores: ZSetValue.of(scores, CONFIG))
VALUE = st.one_of(STRING, LIST, SET, INTSET, ZSET, hashes(), streams(), vector_sets())


#: Small collections under the usual limits, as most are.
SMALL = st.one_of(
    st.lists(DIFFERENT, min_size=2, max_size=2).map(
        lambda two: HashValue.of([word for pair in zip(*two, strict=False) for word in pair], ROOMY)
    ),
    WORDS.map(lambda words: ListValue.of(words, -2)),
    DIFFERENT.map(lambda words: SetValue.collected(words, ROOMY)),
    st.dictionaries(WORD, SCORE, min_size=1, max_size=14).map(lambda scores: ZSetValue.of(scores, ROOMY)),
)
