"""``timefmt`` formats as glibc does, on every platform."""

import platform
import time
from datetime import UTC, datetime, timedelta
from itertools import product

import pytest

from shardkv.types.search.expressions.time_format import format_time

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="glibc is the reference")
@pytest.mark.parametrize("seconds", [0, 1_700_000_000, 1_704_024_000, 1_609_462_923, -1_000_000_000, -40_000_000_000])
def test_timefmt_agrees_with_glibc(seconds: int) -> None:
    moment = EPOCH + timedelta(seconds=seconds)
    flags = ("", "-", "_", "0", "^", "#", "12", "-12", "_12", "012", "^_")
    templates = [f"<%{flag}{letter}>" for flag, letter in product(flags, "aAbBcCdDeFgGhHIjklmMnpPrRStTuUVwWxXyY%Q")]
    found = {template: format_time(template.encode(), moment).decode() for template in [*templates, "%Ey %Od 100%"]}
    assert found == {template: time.strftime(template, moment.timetuple()) for template in found}


def test_timefmt_is_in_utc_and_ends_at_a_nul() -> None:
    assert format_time(b"%s %z %Z \xff\0%d", EPOCH + timedelta(seconds=77)) == b"77 +0000 UTC \xff"
