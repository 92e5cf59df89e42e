"""The fast path writes doubles as the plain encoder does."""

from math import inf, nextafter
from random import Random

import pytest

from tests.support.recordings import Player


@pytest.mark.parametrize("resp3", [False, True])
def test_scores_of_every_magnitude_are_written_alike(resp3: bool) -> None:
    rng = Random(1)
    scores = [rng.uniform(-1, 1) * 10.0 ** rng.randint(-4, 17) for _ in range(10_000)]
    scores += [round(score, rng.randint(0, 9)) for score in scores]
    powers = [base**power for base in (2.0, 10.0) for power in range(-10, 60)]
    scores += [0.0, inf, *(nextafter(power, toward) for power in powers for toward in (0, power, inf))]
    player = Player(resp3=resp3, fast_path=True)
    for start in range(0, len(scores), 500):
        members = [b"%a" % score for score in scores[start : start + 500]]
        player.client("ZADD", "z", *(word for member in members for word in (member, member)))
        request = [b"ZMSCORE", b"z", *members]
        assert player.ask(request).split() == player.client.raw(*request).split()
