"""What the tools store in a cluster for their later runs: the number of replicas, and an unfinished change of hosts.

Both are options of the cluster, so every node has them. During a change of hosts, a shard that loses its last slot
waits for the tool instead of following that slot. Apart from that, the nodes do not act on them.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain
from typing import Final

from ..access import Access
from ..address import Address, parse_address
from ..client import connect, each
from ..exits import Failure
from ..shell_commands import admin_command
from .asking import read_options
from .reports import Survey

WANTED_REPLICAS: Final = "cluster-replicas"
HOST_CHANGE: Final = "cluster-host-change"


@dataclass(frozen=True, slots=True)
class Change:
    """The nodes ``new`` join, and those of ``old_host`` leave. It is stored as ``+10.0.0.4:7000 -10.0.0.3``."""

    new: Sequence[Address]
    old_host: str | None

    def __str__(self) -> str:
        return " ".join([*(f"+{place}" for place in self.new), *[f"-{self.old_host}"] * bool(self.old_host)])

    def command(self, contact: Address) -> str:
        """The command that makes this change."""
        if not self.new:
            return admin_command("remove-host", contact, self.old_host)
        return admin_command("add-host", *self.new, contact, *["--replace", self.old_host] * bool(self.old_host))


def unfinished_change(seen: Survey) -> Change | None:
    """The change of hosts that is running or was interrupted."""
    words = next((node.host_change for node in seen.answering if node.host_change), "").split()
    with suppress(ValueError):
        new = [parse_address(word[1:]) for word in words if word.startswith("+")]
        old_host = next((word.lstrip("-") for word in words if word.startswith("-")), None)
        return Change(new, old_host) if new or old_host else None
    return None


async def store(places: Sequence[Address], values: Mapping[str, str], access: Access) -> bool:
    """Set options for the cluster of these nodes, and return whether it has them now.

    That is impossible with Redis, or if this user may not run CONFIG.
    """

    async def read(place: Address) -> dict[str, str]:
        async with connect(place, access) as client:
            return await read_options(client, *values)

    answers = zip(places, await each(places, read), strict=True)
    present = {place: options for place, options in answers if isinstance(options, dict) and options}
    changes = {name: values[name] for options in present.values() for name in options if options[name] != values[name]}
    if not changes:
        return bool(present)
    for place in present:
        with suppress(Failure):
            async with connect(place, access) as client:
                await client.ask("CLUSTER", "SHARE")
                await client.ask("CONFIG", "SET", *chain(*changes.items()))
            return True
    return False
