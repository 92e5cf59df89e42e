"""Gives new nodes the secret of their cluster, in place of the one that their launcher has made up.

A node writes the secret into its launcher's file, so it outlasts a restart. A secret that a user has configured is
never replaced, and neither is one on which another cluster relies.
"""

from collections.abc import Sequence
from pathlib import PurePath
from typing import Final, NamedTuple

from ..access import Access
from ..address import Address
from ..client import Unreachable, all_or_first_failure, connect, each
from ..config_files import SECRET_FILE
from ..exits import Failure
from ..survey.asking import read_options, read_view

SECRET: Final = "cluster-auth-secret"
ACCEPTED: Final = "cluster-auth-secret-accepted"
_FILE: Final = "cluster-auth-secret-file"
_SEEDS: Final = "cluster-seeds"


class _Holder(NamedTuple):
    address: Address
    options: dict[str, str]  #: those that this user may read
    is_alone: bool

    @property
    def is_made_up(self) -> bool:
        """Whether its launcher has made its secret, and no peer relies on that yet."""
        return self.is_alone and PurePath(self.options.get(_FILE, "")).name == SECRET_FILE

    @property
    def neighbours(self) -> list[Address]:
        """The nodes of its launcher, which share its file."""
        ports = (seed.partition("@")[0].rpartition(":")[2] for seed in self.options.get(_SEEDS, "").split())
        return [Address(self.address.host, int(port)) for port in ports if port.isdecimal()]


async def secrets_to_give(places: Sequence[Address], access: Access) -> dict[Address, dict[str, str]]:
    """Those of these nodes that need another secret and can take it, each with its new options. Raises Failure."""
    holders = all_or_first_failure(await each(places, lambda place: _look(place, access)))
    giver = next((holder for holder in holders if not holder.is_made_up), holders[0])
    if not (secret := giver.options.get(SECRET)):
        return {}
    takers = [holder for holder in holders if holder.is_made_up and holder.options.get(SECRET, secret) != secret]
    options = {SECRET: secret, ACCEPTED: giver.options.get(ACCEPTED, "")}
    return {taker.address: options for taker in takers if not await _is_relied_on(taker, places, secret, access)}


async def give_secret(places: Sequence[Address], access: Access) -> None:
    """Carry out ``secrets_to_give``. Raises Failure."""
    for place, options in (await secrets_to_give(places, access)).items():
        async with connect(place, access) as client:
            await client.ask("CONFIG", "SET", *(word for pair in options.items() for word in pair))


async def _look(place: Address, access: Access) -> _Holder:
    async with connect(place, access) as client:
        options = await read_options(client, SECRET, ACCEPTED, _FILE, _SEEDS)
        return _Holder(place, options, len(await read_view(client)) == 1)


async def _is_relied_on(taker: _Holder, places: Sequence[Address], secret: str, access: Access) -> bool:
    """Whether a node with the same file is in a cluster that has another secret."""
    others = [place for place in taker.neighbours if place not in places]
    for found in await each(others, lambda place: _look(place, access)):
        if isinstance(found, Unreachable):
            continue
        if isinstance(found, Failure):
            return True
        if not found.is_alone and found.options.get(_FILE) == taker.options[_FILE] and found.options[SECRET] != secret:
            return True
    return False
