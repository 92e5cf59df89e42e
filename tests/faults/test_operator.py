"""One short seed of the obedient operator (``operator``). ``make faults`` runs it with new seeds."""

from pathlib import Path

import pytest

from tests.support.namespaces import why_not

from .operator.hosts import site
from .operator.troubles import live_through

pytestmark = [pytest.mark.wire, pytest.mark.extended]

#: One shard, of which one host is gone and another is down.
SEED = 2


def test_an_obedient_operator_repairs_a_cluster(tmp_path: Path) -> None:
    if why_not():
        pytest.skip(why_not())
    with site() as hosts:
        assert live_through(hosts, tmp_path, SEED, print) >= 1
