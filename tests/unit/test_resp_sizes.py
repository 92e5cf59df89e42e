"""How many bytes a request has on the wire."""

import pytest

from shardkv.resp.sizes import request_size
from tests.support.wire import request


@pytest.mark.parametrize("words", [[b"PING"], [b"SET", b"a", b""], [b"DEL", *[b"k" * size for size in range(120)]]])
def test_a_request_has_the_size_that_it_is_sent_with(words: list[bytes]) -> None:
    assert request_size(words) == len(request(*words))
