"""Text files as editors on all systems save them."""

import codecs

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.config.texts import encoding_warning, read_text
from shardkv.utf8 import to_bytes

TEXT = "port 7000\nrequirepass straße\n"


@pytest.mark.parametrize("ends", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    ("mark", "encoding"),
    [
        (b"", "utf-8"),
        (codecs.BOM_UTF8, "utf-8"),
        (codecs.BOM_UTF16_LE, "utf-16-le"),
        (codecs.BOM_UTF16_BE, "utf-16-be"),
        (b"", "utf-16-le"),
        (b"", "utf-16-be"),
        (codecs.BOM_UTF32_LE, "utf-32-le"),
        (codecs.BOM_UTF32_BE, "utf-32-be"),
    ],
)
def test_a_text_is_the_same_however_it_was_saved(mark: bytes, encoding: str, ends: str) -> None:
    assert read_text(mark + TEXT.replace("\n", ends).encode(encoding)) == TEXT


@given(st.binary(max_size=20).filter(lambda data: b"\r" not in data))
def test_a_config_file_that_is_not_utf8_keeps_its_bytes(data: bytes) -> None:
    """As a password in a code page: it is what a client of that system sends."""
    line = b"requirepass " + data
    text = read_text(line)
    assert to_bytes(text) == line
    try:
        data.decode()
    except UnicodeDecodeError:
        assert "a.conf, line 7 is not in UTF-8" in encoding_warning("a.conf", 7, text)
    else:
        assert encoding_warning("a.conf", 7, text) == ""
