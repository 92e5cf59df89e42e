"""Each constant of ``timing.py`` has a test that fails when the constant is made to have no effect."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from shardkv.cluster import timing

NEVER = 1e6

#: For each constant, the value that turns its rule off, the test file, and a part of the test's name.
TESTS = {
    "DRIFT": (0, "timing", "before_the_voters_promise"),
    "LATE": (0, "timing", "does_not_ping_nodes"),
    "HINT_INTERVAL": (NEVER, "patience", "two_busy_replicas"),
    "RENEWAL": (1, "timing", "always_outlasts"),
    "TAIL_PATIENCE": (0, "outages", "on_their_way_to_a_sibling"),
    "SILENCE": (NEVER, "watching", "replaces_its_dead_links"),
    "UNFOLLOWED": (0, "timing", "streams_break"),
    "RECONNECTING": (0, "watching", "partition_of_all_hosts"),
    "REPORT_LIFE": (0, "failure", "dead_node_is_marked"),
    "FIRST_REPLY": (0, "standby", "first_agreement"),
    "INSTANT": (0, "timing", "new_timeout"),
    "SHORTEST_PAUSE": (0, "timing", "tiny_lag"),
    "FIRST_RETRY": (0, "timing", "asks_less_and_less"),
    "RECHECK": (0, "timing", "dead_peer_is_dialled"),
    "QUICK_ANSWER": (NEVER, "overload", "a_few_at_a_time"),
    "INSIST": (NEVER, "failover", "loss_of_its_question"),
    "JUST_HEARD": (NEVER, "following", "only_a_second"),
    "SLOW_ANSWER": (0, "timing", "dead_peer_is_dialled"),
    "GIVE_UP": (NEVER, "acceptors", "given_up"),
    "FIRST_SET": (0, "needless_waits", "slow_disks"),
    "LONGEST_HANDSHAKE": (0, "patience", "for_its_handshake"),
    "LONGEST_SEARCH_PAUSE": (NEVER, "timing", "searches"),
    "SCAN_PAUSE": (0, "timing", "burst_of_changes"),
    "ANNOUNCE_DELAY": (0, "timing", "one_broadcast"),
    "STALL_SECONDS": (NEVER, "timing", "short_stall"),
    "HOUSEKEEPING": (NEVER, "failover", "goes_where_one_is_missing"),
    "SLOWEST_PROGRESS": (0, "timing", "short_node_timeout"),
    "LOG_INTERVAL": (0, "timing", "lasting_warning"),
    "ELECTION_ROUND": (0, "failover", "without_a_split_vote"),
    "VOTE_LIFE": (16, "timing", "candidate_that_hears_nothing"),
    "LONGEST_VOTE_LIFE": (1, "patience", "every_vote_comes_after"),
    "STILL_PAUSED": (0, "voters", "never_finds_the_cluster_down"),
    "GATHERING": (0, "durability", "drops_out_as_it_joins"),
    "HOLD_UP": (NEVER, "needless_waits", "for_a_second"),
    "FIRST_TRIAL": (0, "timing", "keep_pace"),
    "TRIAL": (0, "standby", "each_departure"),
    "LONGEST_TRIAL": (NEVER, "timing", "keep_pace"),
    "FORGIVEN": (NEVER, "timing", "keep_pace"),
    "ORPHANED": (0, "timing", "replica_returns_soon"),
    "LEASE_MAX": (NEVER, "timing", "endless_lease"),
    "PAUSE_LIFE": (0, "failover", "cannot_finish"),
    "HANDSHAKES_AT_ONCE": (1000, "overload", "a_few_at_a_time"),
    "GOSSIP_PINGS": (1000, "timing", "with_gossip"),
}


def test_no_constant_is_left_out():
    assert set(TESTS) == set(filter(str.isupper, vars(timing)))


@pytest.mark.long
@pytest.mark.parametrize("name", TESTS)
def test_a_test_fails_without(name):
    value, file, part = TESTS[name]
    words = [
        sys.executable,
        "-m",
        "pytest",
        "-xq",
        "--tb=line",
        Path(__file__).with_name(f"test_{file}.py"),
        "-k",
        part,
    ]
    done = subprocess.run(
        words, env=os.environ | {"TIMING": f"{name}={value}"}, capture_output=True, text=True, check=False
    )
    assert done.returncode == pytest.ExitCode.TESTS_FAILED, done.stdout
