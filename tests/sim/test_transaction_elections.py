"""Transactions across shards while real cluster machines detect failures and hold elections.

``SEED=n HISTORIES=1`` replays one history; the seed appears in every message.
"""

from collections import Counter

import pytest

from tests.sim import transaction_mutations as mutations
from tests.sim.elected_world import ElectedWorld
from tests.sim.transaction_histories import LIBRARY, History
from tests.sim.transaction_seeds import seeds

#: The chance of a fault after each event.
FAULTS = 0.002


def violation(number: int, seen: Counter[str]) -> str:
    """Live through a history, and count what has happened in it."""
    with ElectedWorld(number, library=LIBRARY) as world:
        history = History(world, FAULTS)
        recoveries = sum(dict(life.transactions.statistics())["cross_shard_recoveries"] for life in world.lives)
        answered = sum(each.ended < float("inf") and not each.refused for each in history.operations)
        seen.update(answered=answered, elections=world.cluster.promotions, recoveries=recoveries)
        return history.violation()


@pytest.mark.parametrize(
    "count", [pytest.param(4, marks=pytest.mark.extended), pytest.param(200, marks=pytest.mark.long)]
)
def test_histories_are_strictly_serializable_through_elections(seed: int, count: int) -> None:
    seen: Counter[str] = Counter()
    for number in (numbers := seeds(seed, count)):
        assert not violation(number, seen), f"seed {number}"
    print(f"\n{dict(seen)}")
    assert len(numbers) < 4 or (seen["answered"] and seen["elections"])
    assert len(numbers) < 100 or seen["recoveries"]


@pytest.mark.long
@pytest.mark.parametrize(
    "mutation",
    [
        mutations.locks_are_not_logged,
        mutations.steps_leave_before_the_record_is_logged,
        mutations.replies_of_steps_are_not_logged,
    ],
)
def test_without_a_rule_an_election_breaks_a_guarantee(
    seed: int, mutation: mutations.Mutation, monkeypatch: pytest.MonkeyPatch
) -> None:
    mutation(monkeypatch)
    for number in seeds(seed, 300):
        if found := violation(number, Counter()):
            print(f"seed {number}: {found}")
            return
    pytest.fail(f"no history has noticed (seed {seed})")
