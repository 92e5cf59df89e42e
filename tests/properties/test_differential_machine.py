"""The differential machine with new sequences: minutes of random commands on both servers at once."""

import pytest

from tests.compat.machine.play import contest, play
from tests.compat.machine.profiles import Profile, redis_profile, redis_profiles, valkey_profile

SECONDS = 150.0


@pytest.mark.long
@pytest.mark.parametrize(
    ("profile", "process"),
    [
        *(pytest.param(profile, False, id=profile.name) for profile in (*redis_profiles(), valkey_profile())),
        pytest.param(redis_profile(), True, id="redis-and-a-node"),
    ],
)
def test_new_random_commands_are_answered_as_by_the_oracle(profile: Profile, process: bool, seed: int) -> None:
    with contest(profile, process=process) as game:
        report = play(profile, game, seed, seconds=SECONDS)
    assert not report.failures, "\n\n".join(report.failures)
