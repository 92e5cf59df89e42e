"""The inner loops of search in plain Python. ``kernels.pyx`` has the same functions compiled; ``loops`` chooses.

A *block* of a posting list starts with its last document id (four bytes, little-endian). Each posting is a row of
varints: the distance to the previous id, the frequency, the mask of fields, the size in bytes of the positions, and
the distance of each position to the previous one. An *occurrence* is ``id << 32 | position``. Arrays of ids and of
occurrences are sorted.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Mapping
from heapq import heappush, heappushpop
from itertools import pairwise
from math import isqrt
from typing import Any, Final

from ....utf8 import to_text

HEADER: Final = 4
#: A page of norms has the lengths of ``1 << PAGE_BITS`` consecutive documents, and then their highest frequencies.
#: Its type is H, or d if a number needs that.
PAGE_BITS: Final = 10


def varint(number: int) -> bytes:
    """Seven bits in each byte, the lowest first; the high bit says that more follow."""
    out = bytearray()
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    out.append(number)
    return bytes(out)


def last_id(block: bytearray) -> int:
    return int.from_bytes(block[:HEADER], "little")


def _number(block: bytearray, at: int) -> tuple[int, int]:
    number = shift = 0
    while (byte := block[at]) > 127:
        number |= (byte & 127) << shift
        shift += 7
        at += 1
    return number | byte << shift, at + 1


def _postings(block: bytearray) -> Iterator[tuple[int, int, int, bytearray]]:
    at, doc = HEADER, 0
    while at < len(block):
        distance, at = _number(block, at)
        frequency, at = _number(block, at)
        mask, at = _number(block, at)
        size, at = _number(block, at)
        doc += distance
        yield doc, frequency, mask, block[at : at + size]
        at += size


def _append(block: bytearray, doc: int, frequency: int, mask: int, positions: bytes | bytearray) -> int:
    posting = b"".join(map(varint, (doc - last_id(block), frequency, mask, len(positions)))) + positions
    block += posting
    block[:HEADER] = doc.to_bytes(HEADER, "little")
    return len(posting)


def _place(ids: array[int], doc: int) -> int | None:
    at = bisect_left(ids, doc)
    return at if at < len(ids) and ids[at] == doc else None


def gather(
    terms: dict[bytes, list[int]],
    words: list[bytes],
    variants: Mapping[bytes, tuple[bytes, ...]],
    position: int,
    weight: int,
    bit: int,
) -> int:
    """Count words into ``terms`` (frequency, mask, positions ...), from ``position`` on. Returns the last position.

    Stems have a fifth of the weight.
    """
    for word in words:
        found = variants[word]
        position += bool(found)
        for term in found:
            entry = terms.setdefault(term, [0, 0])
            entry[0] += max(1, weight // 5) if term[:1] == b"\x01" else weight
            entry[1] |= bit
            entry.append(position)
    return position


def post(
    tables: list[dict[bytes, bytearray]],
    doc: int,
    terms: dict[bytes, list[int]],
    counts: bool,
    offsets: bool,
    limit: int,
) -> tuple[int, int, list[bytes], list[bytes]]:
    """Append a document to the last block of each of its terms. ``tables`` are the parts of a SplitDict.

    Returns the bytes added, the highest frequency, the new terms, and those whose block has reached ``limit`` bytes.
    """
    added = highest = 0
    new, full = [], []
    for term, (frequency, mask, *positions) in terms.items():
        tails = tables[hash(term) % len(tables)]
        if term not in tails:
            tails[term] = bytearray(HEADER)
            new.append(term)
        packed = b"".join(varint(late - early) for early, late in pairwise([0, *positions])) if offsets else b""
        added += _append(tails[term], doc, frequency if counts else 1, mask, packed)
        highest = max(highest, frequency)
        if len(tails[term]) >= limit:
            full.append(term)
    return added, highest, new, full


def _in_fields(block: bytearray, fields: bytes) -> Iterator[tuple[int, int, int, bytearray]]:
    wanted = _number(bytearray(fields), 0)[0] if fields else -1
    return (posting for posting in _postings(block) if posting[2] & wanted)


def read(blocks: list[bytearray], fields: bytes) -> array[int]:
    """The ids of the postings in ``fields``: a mask as a varint, or empty for all."""
    return array("I", [posting[0] for block in blocks for posting in _in_fields(block, fields)])


def _selected(blocks: list[bytearray], fields: bytes, ids: array[int]) -> Iterator[tuple[int, int, bytearray]]:
    """The place in ``ids``, the frequency and the positions of each of their postings. The last block may be empty."""
    at = number = 0
    while at < len(ids) and number < len(blocks):
        number = bisect_left(blocks, ids[at], number, len(blocks) - 1, key=last_id)
        for doc, frequency, _, packed in _in_fields(blocks[number], fields):
            if (place := _place(ids, doc)) is not None:
                yield place, frequency, packed
        at = bisect_right(ids, last_id(blocks[number]), at)
        number += 1


def read_positions(blocks: list[bytearray], fields: bytes, ids: array[int]) -> array[int]:
    """The occurrences in those of the documents ``ids`` that have the term in ``fields``."""
    found = array("Q")
    for place, _, packed in _selected(blocks, fields, ids):
        at = position = 0
        while at < len(packed):
            distance, at = _number(packed, at)
            position += distance
            found.append(ids[place] << 32 | min(position, 0xFFFFFFFF))
    return found


def merge_positions(one: array[int], other: array[int]) -> array[int]:
    return array("Q", sorted(one + other))


def _lists_of(doc: int, parts: list[array[int]]) -> list[list[int]]:
    runs = (part[bisect_left(part, doc << 32) : bisect_left(part, (doc + 1) << 32)] for part in parts)
    return [run.tolist() for run in runs if run]


def copy_live(block: bytearray, dead: array[int], target: bytearray) -> int:
    """Append the postings that are not ``dead`` to another block. Returns how many were left out."""
    dropped = 0
    for posting in _postings(block):
        if _place(dead, posting[0]) is None:
            _append(target, *posting)
        else:
            dropped += 1
    return dropped


def norms(pages: dict[int, array[Any]], ids: array[int], which: int, base: float, factor: float) -> array[float]:
    """``base + factor * norm`` for each document: its length (``which`` 0) or highest frequency (1)."""
    out = array("d")
    for doc in ids:
        page = pages.get(doc >> PAGE_BITS)
        out.append(base + factor * (0.0 if page is None else page[(which << PAGE_BITS) + doc % (1 << PAGE_BITS)]))
    return out


def accumulate(
    scores: array[float],
    ids: array[int],
    members: array[int],
    values: array[float] | None,
    damping: array[float] | None,
    scale: float,
    largest: bool,
) -> None:
    """Add ``scale * value / (value + damping)`` to the score of each member; with ``largest`` keep the maximum.

    ``scores`` and ``damping`` run parallel to ``ids``, ``values`` to ``members``. Without values each is 1, and without
    damping nothing is divided.
    """
    if not ids:
        return
    for member in range(bisect_left(members, ids[0]), bisect_right(members, ids[-1])):
        at = _place(ids, members[member])
        if at is not None:
            value = 1.0 if values is None else values[member]
            score = scale * value if damping is None else scale * value / (value + damping[at])
            scores[at] = max(scores[at], score) if largest else scores[at] + score


def accumulate_term(
    scores: array[float],
    ids: array[int],
    blocks: list[bytearray],
    fields: bytes,
    damping: array[float] | None,
    scale: float,
    largest: bool,
) -> None:
    """``accumulate`` with the postings in ``fields`` as members, and their frequencies as values."""
    for at, value, _ in _selected(blocks, fields, ids):
        score = scale * value if damping is None else scale * value / (value + damping[at])
        scores[at] = max(scores[at], score) if largest else scores[at] + score


def keep_best(heap: list[tuple[float, int]], count: int, ids: array[int], scores: array[float]) -> None:
    """Keep the ``count`` (at least 1) largest pairs of score and negated id in a heap. Ids arrive in rising order."""
    for doc, score in zip(ids, scores, strict=True):
        if len(heap) < count:
            heappush(heap, (score, -doc))
        elif score > heap[0][0]:
            heappushpop(heap, (score, -doc))


def _in_order(lists: list[list[int]], slop: int) -> bool:
    for first in lists[0]:
        last = first
        for positions in lists[1:]:
            at = bisect_left(positions, last)
            if at == len(positions):
                return False
            last = positions[at]
        if last - first - (len(lists) - 1) <= slop:
            return True
    return False


def _in_any_order(lists: list[list[int]], slop: int) -> bool:
    places = [0] * len(lists)
    while True:
        current = [positions[at] for positions, at in zip(lists, places, strict=True)]
        low, high = min(current), max(current)
        if low != high and high - low - (len(lists) - 1) <= slop:
            return True
        lowest = current.index(low)
        places[lowest] += 1
        if places[lowest] == len(lists[lowest]):
            return False


def near(ids: array[int], parts: list[array[int]], slop: int, in_order: bool) -> array[int]:
    """The documents in which at most ``slop`` other words lie between the parts that have positions there."""
    found = array("I")
    for doc in ids:
        lists = _lists_of(doc, parts)
        if len(lists) < 2 or (_in_order if in_order else _in_any_order)(lists, slop):
            found.append(doc)
    return found


def _gap(one: list[int], other: list[int]) -> int:
    left = right = 0
    least = abs(one[0] - other[0])
    while least > 1 and left < len(one) and right < len(other):
        least = min(least, abs(one[left] - other[right]))
        if one[left] < other[right]:
            left += 1
        else:
            right += 1
    return least


def spreads(ids: array[int], parts: list[array[int]]) -> list[int]:
    """For each document the root of the sum of the squared smallest distances between neighboring parts."""
    return [isqrt(sum(_gap(*pair) ** 2 for pair in pairwise(_lists_of(doc, parts)))) for doc in ids]


def within_distance(one: str, other: str, most: int) -> bool:
    """Whether the Levenshtein distance is at most ``most``."""
    if abs(len(one) - len(other)) > most:
        return False
    row = list(range(len(other) + 1))
    for count, letter in enumerate(one, 1):
        above, row = row, [count]
        for at, counterpart in enumerate(other):
            row.append(min(above[at] + (letter != counterpart), above[at + 1] + 1, row[at] + 1))
        if min(row) > most:
            return False
    return row[-1] <= most


def signature(word: str) -> int:
    """The length in the lowest byte, and above it a bit for each letter. An edit changes at most two bits."""
    return sum({256 << ord(letter) % 56 for letter in word}) | min(len(word), 255)


def similar_words(words: list[bytes], signatures: array[int], start: int, word: str, most: int) -> list[bytes]:
    """Those of the sorted ``words[start:]`` that are within a Levenshtein distance of ``word``."""
    own = signature(word)
    return [
        each
        for each, other in zip(words[start:], signatures[start:], strict=True)
        if ((own ^ other) >> 8).bit_count() <= 2 * most and within_distance(to_text(each), word, most)
    ]
