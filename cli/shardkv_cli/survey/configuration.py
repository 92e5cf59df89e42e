"""Reads and compares the options and users of the nodes, for ``check``, ``add-node``, ``config`` and ``backup``."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from shardkv.config import Config
from shardkv.config.schema import EQUAL
from shardkv.utf8 import to_text

from ..access import Access
from ..address import Address
from ..client import Client, connect, each
from ..shell_commands import admin_command, quote
from .intentions import HOST_CHANGE, WANTED_REPLICAS
from .reports import NodeReport, Survey

#: The options that should be equal on all nodes.
EQUAL_OPTIONS: Final = tuple(name for name, option in Config.options.items() if option.scope is EQUAL)
#: The one of them that concerns a witness.
_OF_A_WITNESS: Final = "cluster-node-timeout"


@dataclass(frozen=True, slots=True)
class Shared:
    """What belongs to the cluster, by one node's CLUSTER SHARED."""

    digest: str
    options: list[str]
    users: list[str]
    deleted_users: list[str]
    left_over: Sequence[str] = ()  #: in force since a cluster that the node has left, as "option NAME" or "user NAME"
    option_values: Mapping[str, str] = field(default_factory=dict)  #: empty if the node does not tell them

    @property
    def names(self) -> list[str]:
        """The options and users, written like ``left_over``."""
        return [f"option {name}" for name in self.options] + [
            f"user {name}" for name in self.users + self.deleted_users
        ]


@dataclass(frozen=True, slots=True)
class Configuration:
    """What a node tells this user. ``shared`` and ``users`` are None if it does not."""

    shared: Shared | None
    options: dict[str, str]
    users: dict[str, str] | None


@dataclass(frozen=True, slots=True)
class Difference:
    """An option or user that is not the same on all nodes. ``odd``: the nodes that ``text`` proposes to change."""

    name: str
    text: str
    odd: tuple[str, ...]


def _texts(reply: Any) -> list[str]:
    return [to_text(word) for word in reply if isinstance(word, bytes)] if isinstance(reply, list) else []


async def shared_of(client: Client) -> Shared | None:
    """None for Redis, or a user who may not ask."""
    reply: Any = await client.call("CLUSTER", "SHARED")
    if not isinstance(reply, list):
        return None
    fields = dict(zip(reply[::2], reply[1::2], strict=True))
    keys = b"options", b"users", b"deleted-users", b"left-over", b"option-values"
    options, users, deleted, left_over, values = (_texts(fields.get(key)) for key in keys)
    by_name = dict(zip(options, values, strict=False))
    return Shared(to_text(fields[b"digest"]), options, users, deleted, left_over, by_name)


async def users_of(client: Client) -> dict[str, str]:
    """The lines of ACL LIST by the name of the user, or none for a user who may not ask."""
    return {line.split(" ")[1]: line for line in _texts(await client.call("ACL", "LIST"))}


async def configuration_of(client: Client) -> Configuration:
    """A node's users, and its values of the options that are the cluster's or should be equal."""
    shared = await shared_of(client)
    words = _texts(await client.call("CONFIG", "GET", *EQUAL_OPTIONS, *(shared.options if shared else ())))
    users = await users_of(client)
    return Configuration(shared, dict(zip(words[::2], words[1::2], strict=True)), users or None)


async def options_for_new_nodes(member: Address, access: Access) -> dict[str, str]:
    """The options that override a node's own when it joins the cluster of this member."""
    async with connect(member, access) as client:
        return (await configuration_of(client)).options


async def configurations(seen: Survey, access: Access) -> dict[Address, Configuration]:
    """Those of all nodes that answer."""

    async def ask(node: NodeReport) -> Configuration:
        async with connect(node.address, access) as client:
            found = await configuration_of(client)
        for name in set(EQUAL_OPTIONS) - {_OF_A_WITNESS} if node.is_witness else ():
            found.options.pop(name, None)
        return found

    nodes = [node for node in seen.nodes if node.failure is None]
    answers = zip(nodes, await each(nodes, ask), strict=True)
    return {node.address: found for node, found in answers if isinstance(found, Configuration)}


def values_by_node(told: Mapping[Address, Configuration]) -> dict[str, dict[Address, str]]:
    """Each option with its value on each node that has it."""
    values: dict[str, dict[Address, str]] = {}
    for address, found in told.items():
        for name, value in found.options.items():
            values.setdefault(name, {})[address] = value
    return dict(sorted(values.items()))


def foreign(new: Configuration, told: Mapping[Address, Configuration]) -> list[str]:
    """What a node that joins has from another cluster. Its entries would spread, and left-overs would be in force on it
    unless this cluster overrides them. Pure."""
    if new.shared is None:
        return []
    values = values_by_node(told)
    overridden = {name for found in told.values() if found.shared for name in found.shared.names}
    overridden |= {f"option {name}" for name in EQUAL_OPTIONS}
    same = {f"option {name}" for name, value in new.options.items() if set(values.get(name, {}).values()) == {value}}
    same |= {f"option {name}" for name in (WANTED_REPLICAS, HOST_CHANGE)}  # It is given the cluster's values.
    return [name for name in new.shared.names if name not in same] + sorted(set(new.shared.left_over) - overridden)


def differences(told: Mapping[Address, Configuration]) -> Iterator[Difference]:
    """The options and users that differ, each with the command that makes them equal. Pure."""
    for name, values in values_by_node(told).items():
        default = Config().shown(Config.options[name]) if name in Config.options else ""
        best, usual, odd = _split(values, default)
        if odd:
            others = ", ".join(f"{quote(values[address])} on {address}" for address in odd)
            remedy = admin_command("config", best, "set", name, usual)
            yield Difference(name, f"{name} is {quote(usual)} on {best}, but {others} ({remedy})", _places(odd))
    listed = {address: found.users for address, found in told.items() if found.users is not None}
    deleted = {name for found in told.values() if found.shared for name in found.shared.deleted_users}
    for name in sorted({name for users in listed.values() for name in users}):
        lines = {address: users.get(name, "") for address, users in listed.items()}
        best, _, odd = _split(lines, "")
        if name in deleted:
            odd = [address for address, line in lines.items() if line]
            text, verb = f"was deleted, but exists on {', '.join(_places(odd))}", "deluser"
        else:
            text, verb = f"of {best} is missing or different on {', '.join(_places(odd))}", "setuser"
        if odd:
            remedy = admin_command("config", best, verb, name)
            yield Difference(f"user {name}", f"the user {name!r} {text} ({remedy})", _places(odd))


def _split(values: Mapping[Address, str], default: str) -> tuple[Address, str, list[Address]]:
    """A node with the commonest value that somebody has chosen, that value, and the nodes with another."""
    counts = Counter(values.values())
    usual = max(counts, key=lambda value: (value != default, counts[value]))
    best = next(address for address, value in values.items() if value == usual)
    return best, usual, [address for address, value in values.items() if value != usual]


def _places(addresses: Sequence[Address]) -> tuple[str, ...]:
    return tuple(map(str, addresses))
