"""The memory of the primaries after slots have moved."""

from types import SimpleNamespace

import pytest
from shardkv_cli.address import Address
from shardkv_cli.cluster.forecast import Usage, estimate
from shardkv_cli.planning.slot_moves import Move

SOURCE, TARGET = (SimpleNamespace(address=Address("10.0.0.1", port)) for port in (7000, 7001))


@pytest.mark.parametrize(
    ("maxmemory", "policy", "volatile_share", "moved", "fits"),
    [
        (0, "noeviction", 0, 600, True),
        (1300, "noeviction", 0, 600, True),
        (1000, "noeviction", 1, 600, False),
        (500, "noeviction", 0, 0, True),
        (1000, "allkeys-lru", 0, 600, True),
        (1000, "volatile-ttl", 0.5, 600, True),
        (1000, "volatile-ttl", 0.1, 600, False),
    ],
)
def test_a_plan_fits_if_the_target_has_room_or_can_evict(maxmemory, policy, volatile_share, moved, fits) -> None:
    usage = Usage(700, 600, maxmemory, policy, volatile_share, {5: moved})
    source, target = estimate([Move(5, SOURCE, TARGET)], {SOURCE.address: usage, TARGET.address: usage})
    assert (source.after, source.fits, target.after, target.fits) == (700 - moved, True, 700 + moved, fits)
    assert ("will evict" in str(target)) == (fits and policy != "noeviction")
