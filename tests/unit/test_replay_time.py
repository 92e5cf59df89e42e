"""The estimate of how long a start would replay the AOF."""

from shardkv.persist.aof.replay_time import ReplayTime


def test_only_the_commands_since_the_base_count_also_across_a_reset_of_the_statistics():
    totals = [100.0, 120.0, 5.0, 11.0]
    time = ReplayTime(lambda: totals.pop(0))
    time.begin(0.0)
    assert [time.is_too_long(size, 0) for size in (1, 1, 2, 3)] == [False, False, False, True]
    assert not time.is_too_long(3, 10**9)
