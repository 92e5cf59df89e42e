"""``--endpoint-port`` and ``--single-endpoint``: the options with which a cluster behaves like one server."""

import shlex
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

import click

from shardkv.config import Config
from shardkv.errors import ReplyError
from shardkv.utf8 import to_text

from ..access import Access
from ..address import HIGHEST_PORT, Address
from ..client import Client, all_or_first_failure, connect, each
from ..exits import Unchanged
from ..survey.configuration import EQUAL_OPTIONS, Configuration, configuration_of, foreign, values_by_node
from ..survey.view import parse_info

SINGLE_ENDPOINT: Final = {"cluster-proxy": "yes", "cluster-proxy-cross-slot": "yes", "cluster-databases": "16"}

single_endpoint_option = click.option(
    "--single-endpoint",
    is_flag=True,
    help="Let the nodes' own ports serve clients without cluster support too. Prefer --endpoint-port.",
)
endpoint_port_option = click.option(
    "--endpoint-port",
    type=click.IntRange(1, HIGHEST_PORT),
    metavar="PORT",
    help="Let the nodes be one standalone server on this port. Further nodes of a host use the following ports.",
)


def with_single_endpoint(options: Sequence[str]) -> tuple[str, ...]:
    """A node's command line with those of the options that it does not give itself."""
    given = {word.lower().partition(" ")[0] for word in options}
    added = ((f"--{name}", value) for name, value in SINGLE_ENDPOINT.items() if f"--{name}" not in given)
    return (*options, *(word for pair in added for word in pair))


async def endpoint_options(client: Client) -> dict[str, str]:
    """A node's values of those options and of its Sentinel names; nothing if it does not tell."""
    reply = await client.call("CONFIG", "GET", "cluster-proxy*", "cluster-databases")
    listed = reply if isinstance(reply, list) else []
    words = [to_text(word) for word in listed if isinstance(word, bytes)]
    return dict(zip(words[::2], words[1::2], strict=True))


def is_single_endpoint(options: Mapping[str, str]) -> bool:
    """Whether a node with these ``endpoint_options`` behaves like one server."""
    return options.get("cluster-proxy") == options.get("cluster-proxy-cross-slot") == "yes"


async def has_transactions(client: Client) -> bool:
    """Whether a node's cluster runs transactions across shards, on any port."""
    if not (options := await endpoint_options(client)):  # This user may lack CONFIG GET, which also shows secrets.
        return isinstance(info := await client.call("INFO", "cluster"), bytes) and b"cross_shard_transactions:" in info
    return is_single_endpoint(options) or await _port_of(client) != b"0"


async def match_options(new: Client, member: Client, told: Mapping[Address, Configuration]) -> list[str]:
    """Give a node that joins the options that should be equal and on which all members agree. Returns remarks. Raises
    Failure."""
    if await _port_of(member) != b"0" and await _port_of(new) == b"0":
        raise Unchanged(f"the cluster has endpoint ports, and {new.address} has none: start it with --endpoint-port")
    agreed = {name: set(values.values()) for name, values in values_by_node(told).items() if name in EQUAL_OPTIONS}
    wanted, own = (
        {name: min(values) for name, values in agreed.items() if len(values) == 1},
        await configuration_of(new),
    )
    if names := ", ".join(foreign(own, told)):
        raise Unchanged(
            f"{new.address} has settings of another cluster: {names}. Run CLUSTER RESET on it, and restart it"
        )
    missing = {name: value for name, value in wanted.items() if own.options.get(name, value) != value}
    if "durability" in missing and await _derives_durability(member):
        del missing["durability"]  # The new node derives it too. Setting it would make it a given option of all nodes.
    if int(missing.get("cluster-databases", "0")) < int(own.options.get("cluster-databases", "0")):
        missing.pop("cluster-databases", None)  # it cannot be lowered
    if own.shared is None:  # Redis
        missing = {name: missing[name] for name in missing if is_endpoint_option(name) and is_single_endpoint(wanted)}
    if missing and not await _configure(new, missing):
        return [_unsaved([new.address], missing)]
    shared = {name for found in told.values() if found.shared for name in found.shared.options}
    names = ", ".join(name for name in missing if own.shared and name not in shared)
    return [f"{new.address} takes over {names}. From now on the cluster's value overrides the nodes' files."] * bool(
        names
    )


def is_endpoint_option(name: str) -> bool:
    """Whether an option is among the ``endpoint_options``."""
    return name.startswith("cluster-proxy") or name == "cluster-databases"


async def make_single_endpoint(addresses: Sequence[Address], access: Access) -> list[str]:
    """Set the options on running nodes, and save them. Returns warnings. Raises Failure."""

    async def configure(address: Address) -> bool:
        async with connect(address, access) as client:
            options = dict(SINGLE_ENDPOINT)
            if int((await endpoint_options(client)).get("cluster-databases", "1")) > 1:
                del options["cluster-databases"]
            return await _configure(client, options)

    saved = all_or_first_failure(await each(addresses, configure))
    unsaved = [address for address, is_saved in zip(addresses, saved, strict=True) if not is_saved]
    return [_unsaved(unsaved, SINGLE_ENDPOINT)] if unsaved else []


async def open_endpoints(addresses: Sequence[Address], first: int, access: Access) -> list[str]:
    """Give running nodes their endpoint ports, and save them. Returns warnings. Raises Failure."""
    taken: Counter[str] = Counter()
    warnings = []
    for address in addresses:
        options = {"endpoint-port": str(first + taken[address.host])}
        taken[address.host] += 1
        async with connect(address, access) as client:
            warnings += [] if await _configure(client, options) else [_unsaved([address], options)]
    return warnings


async def _derives_durability(client: Client) -> bool:
    return parse_info(await client.text("INFO", "replication")).get("durability_derived") == "1"


async def _port_of(client: Client) -> bytes:
    reply = await client.call("CONFIG", "GET", "endpoint-port")
    return reply[1] if isinstance(reply, list) and len(reply) == 2 and isinstance(reply[1], bytes) else b"0"


async def _configure(client: Client, options: Mapping[str, str]) -> bool:
    """Set options, for the node's cluster if they can be. Returns whether they were saved."""
    shareable = all(Config.options[name].shareable for name in options)
    shared = shareable and not isinstance(await client.call("CLUSTER", "SHARE"), ReplyError)
    await client.ask("CONFIG", "SET", *(word for pair in options.items() for word in pair))
    return shared or not isinstance(await client.call("CONFIG", "REWRITE"), ReplyError)


def _unsaved(addresses: Sequence[Address], options: Mapping[str, str]) -> str:
    words = shlex.join(word for name, value in options.items() for word in (f"--{name}", value))
    return f"Warning: {', '.join(map(str, addresses))} cannot save options to a file. Restart them only with {words}"
