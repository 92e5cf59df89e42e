"""Finds out whether nodes could connect to each other, before ``create-cluster`` or ``add-node`` changes anything."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import trio

from shardkv.releases import REFUSAL, is_outdated

from ..access import Access
from ..address import Address
from ..client import all_or_first_failure, connect, each, why
from ..exits import Unchanged
from ..planning.plan import Member
from ..survey.asking import read_options
from ..survey.view import parse_info
from .bus_secret import ACCEPTED, SECRET, secrets_to_give

_OPTIONS: Final = (SECRET, ACCEPTED, "tls-cluster", "tls-replication", "port", "tls-port")
#: What is left to check if nodes that have passed these checks do not meet.
NETWORK_ADVICE: Final = "a firewall may block the bus port, or the nodes may not trust each other's CA; see their logs"


@dataclass(frozen=True, slots=True)
class Connectivity:
    """What decides whether a node and its peers can connect."""

    address: Address
    options: Mapping[str, str]  #: those that the node has, and that this user may read
    certificate_problem: str = ""
    bus_problem: str = ""  #: why this tool cannot connect to the node's bus port


def obstacles(nodes: Sequence[Connectivity], *, replicas: bool) -> Iterator[str]:
    """Each reason why these nodes could not work together. No reason contains a secret."""
    with_secret = [node for node in nodes if SECRET in node.options]
    if odd := [node for node in with_secret if not _share_secret(node, with_secret[0])]:
        yield (
            f"the {SECRET} of {_listed(odd)} is not that of {with_secret[0].address}: give all nodes the same one. "
            "If a launcher's folder has the file cluster-secret, its nodes use that"
        )
    secure, plain = ([node for node in nodes if node.options.get("tls-cluster") == word] for word in ("yes", "no"))
    if secure and plain:
        yield f"tls-cluster is yes on {_listed(secure)}, but no on {_listed(plain)}"
    for word, port in (("yes", "tls-port"), ("no", "port")) if replicas else ():
        dialling = [node for node in nodes if node.options.get("tls-replication") == word]
        if dialling and (closed := [node for node in nodes if node.options.get(port) == "0"]):
            yield (
                f"replicas could not sync: tls-replication is {word} on {_listed(dialling)}, "
                f"but {port} is 0 on {_listed(closed)}"
            )
    for node in nodes:
        if node.certificate_problem:
            yield f"the other nodes would refuse {node.address}: {node.certificate_problem}"


def _share_secret(one: Connectivity, other: Connectivity) -> bool:
    def accepts(node: Connectivity, secret: str) -> bool:
        return secret == node.options[SECRET] or (secret != "" and secret == node.options.get(ACCEPTED))

    return accepts(one, other.options[SECRET]) and accepts(other, one.options[SECRET])


def _listed(nodes: Sequence[Connectivity]) -> str:
    return ", ".join(str(node.address) for node in nodes)


def refuse_outdated(address: Address, version: str | None) -> None:
    """Raise Failure if a node's release is too old for this tool to change its cluster."""
    if is_outdated(version or ""):
        raise Unchanged(f"{address} runs shardkv {version}, and {REFUSAL}")


async def require_compatible(members: Sequence[Member], access: Access, *, replicas: bool) -> list[str]:
    """Raise Failure with every reason why these nodes could not work together.

    Returns a warning for each bus port that this tool cannot reach. That is no error, because a firewall may open these
    ports to the nodes only.
    """

    async def inspect(member: Member) -> Connectivity:
        async with connect(member.address, access) as client:
            options, info = await read_options(client, *_OPTIONS), parse_info(await client.text("INFO", "server"))
        options |= new_secrets.get(member.address, {})
        bus_problem = await _try_bus(member, access.timeout)
        return Connectivity(member.address, options, info.get("tls_cert_problem", ""), bus_problem)

    new_secrets = await secrets_to_give([member.address for member in members], access)
    nodes = all_or_first_failure(await each(members, inspect))
    if reasons := "; ".join(obstacles(nodes, replicas=replicas)):
        raise Unchanged(reasons)
    return [
        f"Warning: the bus port {member.bus_port} of {member.address} cannot be reached from here: {node.bus_problem}."
        for member, node in zip(members, nodes, strict=True)
        if node.bus_problem
    ]


async def _try_bus(member: Member, seconds: float) -> str:
    try:
        with trio.fail_after(seconds):
            await (await trio.open_tcp_stream(member.host, member.bus_port)).aclose()
    except trio.TooSlowError:
        return f"no answer within {seconds:g} s"
    except OSError as error:
        return why(error)
    return ""
