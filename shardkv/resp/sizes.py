"""How many bytes a request has on the wire."""

from collections.abc import Sequence


def request_size(words: Sequence[bytes]) -> int:
    """The size of a request as an array of bulk strings."""
    head = len(str(len(words))) + 3
    return head + sum(len(word) + len(str(len(word))) + 5 for word in words)
