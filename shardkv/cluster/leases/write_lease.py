"""The write lease: a primary accepts writes only if it has reached a majority within the last node timeout.

In Redis, an isolated primary accepts writes until it notices the silence, for up to 1.5 node timeouts, and writes
acknowledged after a failover are lost. Here the listed voters grant a lease, during which there is no other primary
(``voters/leases.py``). Until a cluster has its list, answers to pings do that (``voters/unlisted.py``).
"""

from typing import TYPE_CHECKING

from ..voters.leases import end_of_lease, granted_by_voters_until
from ..voters.unlisted import last_backed

if TYPE_CHECKING:
    from ..core import Core


def granted_by_majority_until(core: Core) -> float:
    """When the lease expires unless more pings are answered. Infinite if this primary alone is a majority. Promotion
    also grants a lease."""
    answered = (
        granted_by_voters_until(core) if core.view.voter_list.ids else last_backed(core) + core.settings.node_timeout
    )
    return max(answered, core.as_primary.leases.granted_until)


def is_renewed_since(core: Core, moment: float) -> bool:
    """Whether most voters have extended the lease in answer to a message of this time or a later one."""
    return (
        granted_by_voters_until(core) >= end_of_lease(core, moment)
        if core.view.voter_list.ids
        else last_backed(core) >= moment
    )


def accepts_requests_until(core: Core) -> float:
    """Until when this primary accepts requests. That may be after the end of its lease, because it then lets
    them wait until the lease is renewed (``quorum/replies.py``)."""
    return max(granted_by_majority_until(core), core.replies.asking_until)
