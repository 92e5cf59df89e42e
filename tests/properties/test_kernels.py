"""The compiled kernels give exactly the same results as their Python versions."""

import sys
from importlib.util import find_spec, module_from_spec
from types import ModuleType
from typing import Any
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.errors import NotAnInteger, ReplyError
from shardkv.keyspace import slots
from shardkv.resp import longdouble, numbers
from shardkv.resp.info_text import field_lines
from shardkv.values import bits, geo, geohash, hyperloglog, lcs, sparse_registers
from shardkv.values.geohash import LATITUDES, LONGITUDES
from shardkv.values.zsets import ZSetValue
from tests.support.engine_client import EngineClient


def plain(module: ModuleType) -> Any:
    """A second copy of a module, imported without its compiled parts."""
    spec = find_spec(module.__name__)
    assert spec is not None
    assert spec.loader is not None
    compiled = (
        "shardkv.values.kernels",
        "shardkv.resp.integers",
        "shardkv.keyspace.hash_slots",
    )
    with patch.dict(sys.modules, dict.fromkeys(compiled)):
        made = module_from_spec(spec)
        with patch.dict(sys.modules, {module.__name__: made}):  # dataclasses look there
            spec.loader.exec_module(made)
    return made


NUMBERS, BITS, GEO, GEOHASH, SKETCHES, LCS, SPARSE, SLOTS, LONG = map(
    plain, (numbers, bits, geo, geohash, hyperloglog, lcs, sparse_registers, slots, longdouble)
)
WORD = st.one_of(
    st.integers(-(2**65), 2**65).map(lambda number: b"%d" % number),
    st.sampled_from([b"", b"-", b"+1", b"-0", b"00", b" 1", b"1 ", b"1_0", b"0x1", b"9" * 25, b"\xb2"]),
    st.binary(max_size=4),
)
POINT = st.tuples(st.floats(*LONGITUDES), st.floats(*LATITUDES))


def test_the_compiled_functions_are_in_use() -> None:
    assert numbers.parse_int is not NUMBERS.parse_int
    assert bits.get_field is not BITS.get_field
    assert slots.key_slot is not SLOTS.key_slot
    assert sparse_registers.find_opcode is not SPARSE.find_opcode
    assert None not in (vars(geo)["gather_inside"], vars(geohash)["middle"], vars(lcs)["common_subsequence"])
    assert GEO.gather_inside is None


@given(word=WORD)
def test_integers_are_read_alike(word: bytes) -> None:
    def read(parse: Any) -> int | None:
        try:
            return int(parse(word))
        except NotAnInteger:
            return None

    assert read(numbers.parse_int) == read(NUMBERS.parse_int)


@given(key=st.one_of(st.binary(max_size=20), st.lists(st.sampled_from([b"{", b"}", b"a", b"bc"])).map(b"".join)))
def test_keys_have_the_same_slot(key: bytes) -> None:
    assert slots.key_slot(key) == SLOTS.key_slot(key)


DECIMAL = st.one_of(
    WORD,
    st.decimals(allow_nan=False, allow_infinity=False, places=3).map(lambda number: f"{number:f}".encode()),
    st.floats(-1e25, 1e25).map(lambda number: f"{number:.20f}".encode()),
    st.sampled_from([b"5.", b".5", b".", b"-.", b"-0", b"0.1", b"1e3", b"1-2", b"--1", b"3.0" + b"0" * 60, b"1\0"]),
)


@given(old=DECIMAL, by=DECIMAL)
def test_sums_are_alike(old: bytes, by: bytes) -> None:
    def total(module: Any) -> bytes | str:
        try:
            return bytes(module.incr_by_float(old, by))
        except ReplyError as error:
            return error.text

    assert total(longdouble) == total(LONG)


@given(
    text=st.binary(max_size=20),
    offset=st.integers(0, 200),
    width=st.integers(1, 64),
    number=st.integers(-(2**63), 2**63),
)
def test_fields_of_bits_are_alike(text: bytes, offset: int, width: int, number: int) -> None:
    for signed in (True, False):
        read = [module.get_field(text, offset, width, signed=signed) for module in (bits, BITS)]
        assert read[0] == read[1]
    written = [bytearray(text.ljust((offset + width + 7) >> 3, b"\1")) for _ in range(2)]
    for data, module in zip(written, (bits, BITS), strict=True):
        module.set_field(data, offset, width, number)
    assert written[0] == written[1]


@given(element=st.binary(max_size=40))
def test_elements_raise_the_same_register(element: bytes) -> None:
    assert hyperloglog.pattern(element) == SKETCHES.pattern(element)


@given(opcodes=st.binary(max_size=300), index=st.integers(0, 4000), header=st.integers(0, 3))
def test_the_same_opcode_covers_a_register(opcodes: bytes, index: int, header: int) -> None:
    found = [module.find_opcode(bytearray(opcodes), header, 0, index) for module in (sparse_registers, SPARSE)]
    assert found[0] == found[1]


@given(a=st.text("abc", max_size=30), b=st.text("abcd", max_size=30))
def test_the_same_of_many_common_subsequences_is_found(a: str, b: str) -> None:
    one, other = lcs.lcs(a.encode(), b.encode()), LCS.lcs(a.encode(), b.encode())
    assert one[0] == other[0]
    assert list(map(repr, one[1])) == list(map(repr, other[1]))


@given(score=st.integers(0, 2**52 - 1))
def test_scores_are_the_same_points(score: int) -> None:
    assert geohash.decode(float(score)) == GEOHASH.decode(float(score))


@given(point=POINT)
def test_points_have_the_same_score(point: tuple[float, float]) -> None:
    assert geohash.score_of(*point) == GEOHASH.score_of(*point)


@given(
    points=st.lists(POINT, max_size=60),
    center=POINT,
    size=st.one_of(st.floats(0, 1000), st.floats(0, 3e7)),
    flat=st.booleans(),
    limit=st.one_of(st.none(), st.integers(1, 5)),
    odd=st.booleans(),
)
def test_searches_find_the_same_in_the_same_order(
    points: list[tuple[float, float]],
    center: tuple[float, float],
    size: float,
    flat: bool,
    limit: int | None,
    odd: bool,
) -> None:
    near = [(center[0], min(center[1] + at * size / 1e6, LATITUDES[1])) for at in range(5)]
    scores = {b"%d" % at: float(geohash.encode(*point).bits) for at, point in enumerate([*points, *near])}
    if odd:
        scores[b"odd"] = 2.0**53
    members = ZSetValue.of(scores, EngineClient().engine.config)
    found = [
        module.search(members, module.Rectangle(center, size, size / 2) if flat else module.Circle(center, size), limit)
        for module in (geo, GEO)
    ]
    assert [tuple(one) for one in found[0]] == [tuple(one) for one in found[1]]


def test_a_field_outside_of_the_string_is_not_written() -> None:
    with pytest.raises(IndexError):
        bits.set_field(bytearray(1), 4, 8, 1)


_ANY_TEXT = st.text("az:é\udc80\0")


@given(st.lists(st.tuples(_ANY_TEXT, _ANY_TEXT | st.integers() | st.floats() | st.booleans() | st.just("x" * 3000))))
def test_each_field_is_one_line_of_name_and_value(fields: list[tuple[str, object]]) -> None:
    lines = (f"{name.replace(':', '_')}:{value}\r\n".replace("\0", "_") for name, value in fields)
    assert field_lines(fields) == "".join(lines)


@given(st.binary(max_size=70), st.integers(0, 9))
def test_bits_are_counted_at_any_alignment(text: bytes, start: int) -> None:
    assert bits.count_in_bytes(b"x" * start + text + b"x", start, start + len(text)) == int.from_bytes(text).bit_count()
