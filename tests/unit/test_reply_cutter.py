"""Where one reply ends and the next begins, however the bytes are cut."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.resp.reply_cutter import NotAReply, ReplyCutter, elements, text_of

REPLIES = [
    b"+OK\r\n",
    b"-ERR no\r\n",
    b":-12\r\n",
    b"$-1\r\n",
    b"$0\r\n\r\n",
    b"$6\r\na\r\n+b\r\r\n",
    b"*-1\r\n",
    b"*0\r\n",
    b"*2\r\n*2\r\n:1\r\n$1\r\nx\r\n*0\r\n",
    b"_\r\n",
    b"#t\r\n",
    b",1.5\r\n",
    b"(123\r\n",
    b"=7\r\ntxt:abc\r\n",
    b"%2\r\n+a\r\n:1\r\n+b\r\n*1\r\n_\r\n",
    b"~1\r\n$1\r\na\r\n",
    b">2\r\n+invalidate\r\n*1\r\n$1\r\nk\r\n",
    b"|1\r\n+ttl\r\n:3\r\n*1\r\n:1\r\n",
]


@given(st.lists(st.sampled_from(REPLIES), max_size=12), st.data())
def test_the_same_replies_however_the_bytes_are_cut(replies: list[bytes], data: st.DataObject) -> None:
    text = b"".join(replies)
    cutter, found, at = ReplyCutter(), [], 0
    while at < len(text):
        size = data.draw(st.integers(1, len(text) - at))
        found += cutter.feed(text[at : at + size])
        at += size
    assert found == replies


@pytest.mark.parametrize("text", [b"HTTP/1.1 200 OK\r\n", b"$x\r\n", b"*\r\n", b"\r\n\r\n"])
def test_an_invalid_reply_is_refused(text: bytes) -> None:
    with pytest.raises(NotAReply):
        ReplyCutter().feed(text)


def test_elements_of_an_array_keep_their_bytes() -> None:
    assert elements(b"*3\r\n$1\r\na\r\n$-1\r\n*1\r\n:1\r\n") == [b"$1\r\na\r\n", b"$-1\r\n", b"*1\r\n:1\r\n"]
    with pytest.raises(NotAReply):
        elements(b":1\r\n")


def test_the_text_of_a_string() -> None:
    assert text_of(b"$3\r\na\r\n\r\n") == b"a\r\n"
    assert text_of(b"$-1\r\n") is text_of(b"_\r\n") is None
    with pytest.raises(NotAReply):
        text_of(b":1\r\n")
