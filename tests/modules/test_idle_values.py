"""A module's values are told to rest when they are idle."""

import pytest

from shardkv.engine.modules.idle_values import BUSY, IDLE, IdleValues
from tests.modules import sample


@pytest.fixture
def rested(monkeypatch):
    """The first item of each pile that was told to rest."""
    told = []
    monkeypatch.setattr(sample.Pile, "rest", lambda pile: told.append(pile.items[0]) or True, raising=False)
    return told


def walk(kv, values):
    while values.step(kv.now, lambda: True):
        pass


def test_an_idle_value_rests_once(kv, rested):
    values = IdleValues(kv.engine)
    kv("SAMPLE.PUSH", "idle", "a")
    walk(kv, values)
    assert not rested
    for _ in range(2):
        kv.wait(1000 * IDLE)
        kv("SAMPLE.PUSH", "busy", "b")
        walk(kv, values)
        assert rested == [b"a"]


def test_a_value_beside_a_busy_key_rests_eventually(kv, rested):
    values = IdleValues(kv.engine)
    kv("SAMPLE.PUSH", "{slot}idle", "a")
    kv.wait(1000 * BUSY)
    kv("INCR", "{slot}busy")
    walk(kv, values)
    assert rested == [b"a"]
