"""Compiled patterns, filters, sorting, INFO text and the cutting of replies give what their Python versions give."""

import sys
from array import array
from contextlib import suppress
from importlib.util import find_spec, module_from_spec
from random import Random
from types import ModuleType
from typing import Any
from unittest.mock import patch

from shardkv.errors import ReplyError
from shardkv.resp import info_text, reply_cutter
from shardkv.types.vectors import filters, json_fields
from shardkv.values import bits, globs, hyperloglog, regex_search, weights


def in_python(module: ModuleType) -> Any:
    """A second copy of a module, imported without compiled code."""
    compiled = ("shardkv.values.kernels", "shardkv.types.vectors.kernels", "shardkv.resp.info_kernels")
    compiled += ("shardkv.resp.reply_kernels", "shardkv.values.weight_kernels")
    spec = find_spec(module.__name__)
    made = module_from_spec(spec)
    with patch.dict(sys.modules, {**dict.fromkeys(compiled), module.__name__: made}):
        spec.loader.exec_module(made)
    return made


def joined(rng: Random, parts: list[bytes], most: int) -> bytes:
    return b"".join(rng.choices(parts, k=rng.randrange(most + 1)))


def test_globs_match_the_same_texts(seed: int) -> None:
    rng, plain = Random(seed), in_python(globs)
    assert (globs.glob_matches is None, plain.glob_matches is None) == (False, True)
    letters = [bytes([byte]) for byte in b"aAbZ]^-\\\xff\0"]
    for _ in range(2000):
        pattern, nocase = joined(rng, [*letters, b"*", b"*", b"?", b"[", b"["], 7), rng.random() < 0.5
        one, other = globs.glob(pattern, nocase=nocase), plain.glob(pattern, nocase=nocase)
        for text in (joined(rng, letters, 4) for _ in range(10)):
            assert one(text) == other(text), (pattern, nocase, text)


def test_regular_expressions_whole_and_in_parts(seed: int) -> None:
    rng, plain = Random(seed), in_python(regex_search)
    assert regex_search.Automaton is not plain.Automaton
    parts = rb"a b . ^ $ \b \B \< \> | a* (a|b_)+ .{0,3} [^a] \w? (^|b)".split()
    for _ in range(400):
        pattern = joined(rng, parts, 5)
        automata = regex_search.regex(pattern), plain.regex(pattern)
        for text in (joined(rng, [b"a", b"b", b" ", b"_"], 7) for _ in range(8)):
            expected, cut = automata[1].search(text), rng.randrange(len(text) + 1)
            assert automata[0].search(text) == expected, (pattern, text)
            for automaton in automata:
                active = automaton.advance(frozenset(), text, 0, cut)
                assert (active is None or automaton.advance(active, text, cut, 99) is None) == expected


def test_the_same_fields_are_read(seed: int) -> None:
    rng, plain = Random(seed), in_python(json_fields)
    assert json_fields.field is not plain.field
    parts = [b" ", b"\0"]
    parts += rb'1 -2.5e3 1e + true false null nullx "s" "a\n\"" " \ [ [ ] ] { } , , : "a": "b":'.split()
    texts = [b'{"a":%b1%b}' % (b"[" * depth, b"]" * depth) for depth in (128, 129, 100_000)]
    for _ in range(10_000):
        texts.append(rng.choice((b'{"a":%b', b'{"b":%b,"a":1}', b"{%b")) % joined(rng, parts, 5))
    for text in texts:
        assert json_fields.field(text, b"a") == plain.field(text, b"a"), text


def test_filters_accept_the_same_elements(seed: int) -> None:
    rng, plain = Random(seed), in_python(filters)
    assert filters.evaluate is not plain.evaluate
    operands = b'0 1 -2.5 1e999 .n .s .l .z "" "1" "a" null [] [1,2.0,"a"] ["1"] !.n !.s'.split()
    operators = b"+ - * / % ** < <= > >= == != in and or".split()
    attributes = b'{"n":1,"s":"a","l":[1,"a",null],"z":null}'
    for _ in range(2000):
        text = rng.choice(operands)
        for _ in range(rng.randrange(1, 4)):
            text = b"( %b ) %b %b" % (text, rng.choice(operators), rng.choice(operands))
        assert filters.Filter(text)(attributes) == plain.Filter(text)(attributes), text


def test_a_list_of_a_filter_has_what_equals_one_of_its_items() -> None:
    values = [b"1", b"0", b"2.5", b'"1"', b'"1.0"', b'"a"', b'"a,b"', b'""', b"null"]
    for value in values:
        for items in ([first, second] for first in values[:-1] for second in values[:-1]):
            either = b" or ".join(b".v == %b" % item for item in items)
            attributes = b'{"v":%b}' % value
            assert filters.Filter(b".v in [%b]" % b", ".join(items))(attributes) == filters.Filter(either)(attributes)


def test_info_lines_are_the_same() -> None:
    fields = [(text, text) for text in ("a", "a:b\r\n", "\xe9\x85\u2028:", "\udce9\0", -1, 2**70, 1.5)]
    assert info_text.field_lines(fields) == in_python(info_text).field_lines(fields)


def test_bits_and_registers_are_combined_alike(seed: int) -> None:
    rng, plain_bits, plain_sketches = Random(seed), in_python(bits), in_python(hyperloglog)
    for operation in sorted(bits.OPERATIONS) * 20:
        texts = [rng.choice((bytes, bytearray))(rng.randbytes(rng.randrange(30))) for _ in range(rng.randrange(2, 5))]
        assert bits.combine(operation, texts) == plain_bits.combine(operation, texts)
    for sparse_max in (0, 3000) * 20:
        sketch = hyperloglog.new_sketch()
        hyperloglog.add(sketch, [rng.randbytes(4) for _ in range(rng.randrange(60))], sparse_max)
        if rng.random() < 0.5:
            sketch[rng.randrange(16, len(sketch))] = rng.randrange(256)
        start, found = rng.randbytes(16384).translate(bytes(range(4)) * 64), []
        for module in (hyperloglog, plain_sketches):
            registers = bytearray(start)
            with suppress(ReplyError):
                module.unite(registers, sketch)
                found.append(registers)
        assert not found or found[0] == found[1]


def test_replies_are_cut_at_the_same_places(seed: int) -> None:
    rng, plain = Random(seed), in_python(reply_cutter)
    assert plain.scan.__module__ != reply_cutter.scan.__module__
    heads = [b"%c%d\r\n" % (kind, number) for kind in b"$=!*~>%|:" for number in (-1, 0, 1, 2, 3, 10**14)]
    parts = [*heads, b"+OK\r\n", b"-a\rb\r\n", b"_\r\n", b"\r\n", b"\r", b"x", b"$\r\n", b"*x\r\n", b"$-\r\n"]

    def outcome(module, chunks):
        cutter, replies = module.ReplyCutter(), []
        try:
            for chunk in chunks:
                replies += cutter.feed(chunk)
        except reply_cutter.NotAReply:
            replies.append(None)
        return replies

    for _ in range(5000):
        text = joined(rng, parts, 8)
        at = rng.randrange(len(text) + 1)
        assert outcome(reply_cutter, (text[:at], text[at:])) == outcome(plain, (text[:at], text[at:])), text


def test_weights_are_parsed_as_in_python(seed: int) -> None:
    rng = Random(seed)
    texts = [None, b"", b"-0", b"007", b"+1", b".5", b"1e3", b"-inf", b"9" * 19, b"9" * 30]
    texts += [b"%.*f" % (rng.randrange(20), rng.uniform(-1e6, 1e6)) for _ in range(1000)]
    assert weights.parse_weights(texts) == in_python(weights).parse_weights(texts)


def test_elements_are_sorted_by_weight_and_then_by_their_bytes(seed: int) -> None:
    rng, plain = Random(seed), in_python(weights)
    assert weights.sort_by_weight is not plain.sort_by_weight
    for count in range(200):
        one = [joined(rng, [b"a", b"\0", b"\xff"], 3) for _ in range(count)]
        other, numbers = list(one), array("d", rng.choices([0.0, -0.0, 1.5, -2, float("inf"), float("-inf")], k=count))
        weights.sort_by_weight(one, numbers)
        plain.sort_by_weight(other, numbers)
        assert one == other
