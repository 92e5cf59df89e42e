"""Keys in doubt: their order and earliest position."""

from hypothesis import given
from hypothesis import strategies as st
from shardkv_cli.live.doubts import Doubts

KEYS = st.integers(0, 5).map(lambda number: (0, b"%d" % number))


@given(st.lists(st.tuples(KEYS, st.integers(0, 20) | st.none())))
def test_uncertain_keys_keep_the_offset_of_their_first_change(
    steps: list[tuple[tuple[int, bytes], int | None]],
) -> None:
    """None: the key is settled."""
    doubts = Doubts()
    model: dict[tuple[int, bytes], tuple[int, int]] = {}
    for name, offset in steps:
        if offset is not None:
            doubts.add(name, (offset, 0))
            model.setdefault(name, (offset, 0))
        elif name in doubts:
            doubts.settle(name)
            del model[name]
        assert doubts.since == min(model.values(), default=None)
        assert doubts.first(3) == list(model)[:3]
        assert len(doubts) == len(model)
    doubts.clear()
    assert doubts.since is None
