"""The oldest release that can work beside this one, and what an older node is told.

Stored data of every release stay readable. But a cluster is upgraded node by node only from ``OLDEST_PEER``. The bus,
PSYNC and ``shardkv-admin`` each recognize an older node in their own way, and all refuse it with the words here.
"""

import re
from typing import Final

OLDEST_PEER: Final = "0.12.0"
WAY_ON: Final = f"upgrade all nodes to {OLDEST_PEER} first, or stop all and start them all"
#: An older node logs only the first 120 characters of a refusal.
REFUSAL: Final = f"nodes before {OLDEST_PEER} cannot work with this release: {WAY_ON}"


def is_outdated(version: str) -> bool:
    """Whether a ``shardkv_version`` is older than ``OLDEST_PEER``. The version of another server never is."""
    return () < _numbers(version) < _numbers(OLDEST_PEER)


def refuses_outdated(version: str) -> bool:
    """Whether a node of this ``shardkv_version`` refuses the outdated ones."""
    return _numbers(version) > _numbers(OLDEST_PEER)


def _numbers(version: str) -> tuple[int, ...]:
    """The major and the minor number. A release that differs only in the third one has the same bus."""
    found = re.match(r"(\d{1,9})\.(\d{1,9})\.", version)
    return () if found is None else (int(found[1]), int(found[2]))
