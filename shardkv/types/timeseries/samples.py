"""Runs of samples, packed into bytes: 16 bytes each, a timestamp and a value.

Queries pass such runs from step to step and between shards, so that no Python object is made per sample.
"""

import math
from bisect import bisect_left
from collections.abc import Iterable, Iterator
from itertools import starmap
from operator import itemgetter
from struct import Struct
from typing import TYPE_CHECKING, Final

from ...extensions import is_compiled
from .notation import format_value

type Sample = tuple[int, float]

SAMPLE: Final = Struct("<qd")
WIDTH: Final = SAMPLE.size
MAX_TIME: Final = 2**63 - 1


def pack(samples: Iterable[Sample]) -> bytes:
    return b"".join(starmap(SAMPLE.pack, samples))


def unpack(run: bytes) -> Iterator[Sample]:
    return SAMPLE.iter_unpack(run)


def sample_at(run: bytes, offset: int) -> Sample:
    """The sample at a byte offset, which may count from the end."""
    return SAMPLE.unpack_from(run, offset)


def offset_of(run: bytes, time: int) -> int:
    """The byte offset of the first sample at or after ``time`` in an ascending run."""
    return WIDTH * bisect_left(range(0, len(run), WIDTH), time, key=lambda offset: sample_at(run, offset)[0])


def is_ascending(run: bytes) -> bool:
    """Whether the timestamps are not negative and increase strictly."""
    times = [time for time, _ in unpack(run)]
    return all(before < time for before, time in zip([-1, *times], times, strict=False))


def reverse(run: bytes) -> bytes:
    return pack(reversed(list(unpack(run))))


def with_values(run: bytes, least: float, most: float) -> bytes:
    return pack(sample for sample in unpack(run) if least <= sample[1] <= most)


def without_nan(run: bytes) -> bytes:
    return with_values(run, -math.inf, math.inf)


def merge(first: bytes, second: bytes) -> bytes:
    """Two ascending runs as one. Among equal timestamps, the samples of ``first`` come first."""
    return pack(sorted(unpack(first + second), key=itemgetter(0)))


def render(run: bytes, resp3: bool, shift: int) -> bytes:
    """The samples as elements of a reply, with ``shift`` added to each timestamp."""
    form = b"*2\r\n:%d\r\n,%b\r\n" if resp3 else b"*2\r\n:%d\r\n+%b\r\n"
    return b"".join(form % (min(time + shift, MAX_TIME), format_value(value, resp3)) for time, value in unpack(run))


if not TYPE_CHECKING and is_compiled(".sample_kernels", __package__):
    from .sample_kernels import is_ascending as is_ascending
    from .sample_kernels import merge as merge
    from .sample_kernels import offset_of as offset_of
    from .sample_kernels import render as render
    from .sample_kernels import reverse as reverse
    from .sample_kernels import with_values as with_values
