"""Whether a live import's source still has the writes that were imported."""

from __future__ import annotations

import pytest
from shardkv_cli.live.continuity import Continuity, continuity_of

NONE = "0" * 40


@pytest.mark.parametrize(
    ("run", "first", "second", "second_ends", "expected"),
    [
        ("run", "last", NONE, -2, Continuity.INTACT),
        ("run", "new", NONE, -2, Continuity.INTACT),  # It has freed its backlog.
        ("other", "new", "last", 100, Continuity.INTACT),
        ("other", "new", "last", 99, Continuity.SET_BACK),
        ("run", "new", "last", 99, Continuity.SET_BACK),
        ("other", "new", "earlier", 500, Continuity.SET_BACK),
        ("other", "new", NONE, -2, Continuity.UNKNOWN),
    ],
)
def test_a_source_is_judged_by_where_the_imported_history_ends(
    run: str, first: str, second: str, second_ends: int, expected: Continuity
) -> None:
    info = (
        f"run_id:{run}\r\nmaster_replid:{first}\r\nmaster_replid2:{second}\r\n"
        f"master_repl_offset:900\r\nsecond_repl_offset:{second_ends + 1}\r\n"
    )
    assert continuity_of(info, [("other shard", 5000), ("last", 100)], {"run", "last", "earlier"}) is expected
