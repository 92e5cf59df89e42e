"""A short, fixed run of ``tests.compat.sessions``, with one seed for each kind of eviction."""

import pytest

from tests.compat.sessions.comparison import compare, servers

pytestmark = pytest.mark.extended


def test_clients_hear_the_same_as_from_redis() -> None:
    with servers() as pair, pair.node.client() as admin:
        for seed in range(3):
            admin.must("CONFIG", "RESETSTAT")
            assert compare(pair, seed, steps=300) > 500
            assert seed % 3 or b"\nevicted_keys:0\r" not in admin("INFO", "stats"), "no page was evicted"


def test_a_difference_is_reported_with_its_seed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.compat.sessions.comparison.PATIENCE", 0.2)
    with servers(tracking_table_max_keys=1) as pair, pytest.raises(AssertionError, match="seed 2: "):
        compare(pair, 2)
