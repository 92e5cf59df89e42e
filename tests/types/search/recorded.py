"""Replays ``search.jsonl.gz``, the replies of Redis Stack 7.4, which are stored as trees.

Replies are compared with their RESP types. Ignored: the order of maps, of sets and of a document's fields, digits
beyond the sixth, and sizes and times in FT.INFO. ``python -m tests.types.search.recorded [PATTERN]`` prints mismatches.
"""

import re
import sys
from collections.abc import Iterator
from io import BytesIO
from pathlib import Path
from typing import Any
from unittest.mock import patch

from shardkv.types.search.query.scorers import Bm25
from tests.support.recordings import Mismatch, Player, Scenario, load, to_bytes

RECORDING = Path(__file__).with_name("search.jsonl.gz")
_FRACTION = re.compile(r"-?\d+\.\d{7,}")
_MEASURED = re.compile(r".*(_mb|_avg|_blocks|_time|_uses|gc_stats|cursor_stats|max_doc_id|num_records|num_terms)$")


def _text(data: bytes) -> Any:
    try:
        return data.decode()
    except UnicodeDecodeError:
        return {"hex": data.hex()}


def _tree(source: BytesIO) -> Any:
    """The next reply, in the form of the recording."""
    line = source.readline()
    kind, rest = chr(line[0]), line[1:-2]
    if kind == ":":
        return int(rest)
    if kind == "_" or (kind in "$*" and rest == b"-1"):
        return None
    if kind in "$=":
        return _text(source.read(int(rest) + 2)[:-2])
    if kind == "%":
        return {kind: [[_tree(source), _tree(source)] for _ in range(int(rest))]}
    if kind in "*~":
        items = [_tree(source) for _ in range(int(rest))]
        return items if kind == "*" else {kind: items}
    return {kind: _text(rest)}


def _plain(tree: Any) -> Any:
    """Maps as dicts, sets sorted, and other types as strings that start with their RESP marker."""
    match tree:
        case list():
            return list(map(_plain, tree))
        case {"%": pairs}:
            return {_plain(name): _plain(value) for name, value in pairs}
        case {"~": members}:
            return ["~", *sorted(map(_plain, members), key=repr)]
        case dict():
            return "".join(f"{kind}{_plain(value)}" for kind, value in tree.items())
        case str() if _FRACTION.fullmatch(tree):
            return f"{float(tree):.5g}"
    return tree


def _paired(items: Any) -> Any:
    if isinstance(items, list) and len(items) % 2 == 0 and all(isinstance(name, str) for name in items[::2]):
        return dict(zip(items[::2], items[1::2], strict=True))
    return items


def _comparable(name: bytes, tree: Any) -> Any:
    reply = _plain(tree)
    if isinstance(reply, str) and reply.startswith("-ERR wrong number"):
        return reply.lower()
    if name == b"FT.INFO" and not isinstance(reply, str):
        return {field: value for field, value in _paired(reply).items() if not _MEASURED.match(field)}
    if name in (b"FT.SEARCH", b"FT.AGGREGATE") and isinstance(reply, list):
        return list(map(_paired, reply))
    if name in (b"FT._LIST", b"FT.TAGVALS") and isinstance(reply, list):
        return sorted(reply)
    return _paired(reply) if name == b"FT.SYNDUMP" else reply


def _replay(scenario: Scenario, resp3: bool) -> Iterator[Mismatch]:
    player = Player(resp3=resp3, fast_path=resp3)
    player.ask([b"CONFIG", b"SET", b"search-default-scorer", b"TFIDF"])
    replies = scenario["resp3" if resp3 else "replies"]
    for number, (words, recorded) in enumerate(zip(to_bytes(scenario["cmds"]), replies, strict=True)):
        name = words[0].upper()
        if name.startswith(b"@"):
            player.client.wait(int(words[1]) if name == b"@SLEEP" else 0)
            continue
        want, have = _comparable(name, recorded), _comparable(name, _tree(BytesIO(player.ask(words))))
        if number in scenario.get("varies", ()) and name != b"FT.INFO" and type(want) is type(have):
            continue
        if want != have:
            if isinstance(want, dict) and isinstance(have, dict):
                want, have = ({k: v for k, v in a.items() if b.get(k) != v} for a, b in ((want, have), (have, want)))
            request = b" ".join(words).decode(errors="backslashreplace")
            yield Mismatch(scenario["name"], request, player.protocol, want, have, player.fast_path is not None)


def mismatches(only: str = "") -> list[Mismatch]:
    """Replay with the scoring defaults of Redis Stack 7.4: RESP2 through the Python commands, RESP3 through the fast
    path."""
    with patch.object(Bm25, "b", 0.5):
        return [
            one for scenario in load(RECORDING, only) for resp3 in (False, True) for one in _replay(scenario, resp3)
        ]


if __name__ == "__main__":
    print(*mismatches(*sys.argv[1:2]), sep="\n")
