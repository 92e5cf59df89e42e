"""Shared by the commands that change a cluster: options, confirmation and the initial health check."""

import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import wraps
from typing import Any

import click

from ..access import Access, access_options, json_option
from ..address import Address, parse_address
from ..advice.examination import examine
from ..advice.findings import Finding
from ..exits import Failure, Resumable, Unchanged, Unverified
from ..survey.asking import survey
from ..survey.copies import why_irreplaceable
from ..survey.reports import AnsweringNode, NodeReport, Survey
from .preflight import refuse_outdated

#: The findings that make moving slots unsafe.
UNSAFE = frozenset({"uncovered", "conflict", "unreachable", "failing", "disagreement", "open-slot"})


def changing_options[R](command: Callable[..., R]) -> Callable[..., R]:
    """Adds --yes, --dry-run, the options of access and --json."""

    @click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
    @click.option("--dry-run", is_flag=True, help="Show what would be done, change nothing.")
    @access_options
    @json_option
    @wraps(command)
    def with_options(*args: Any, **options: Any) -> R:
        return command(*args, **options)

    return with_options


data_loss_option = click.option(
    "--allow-data-loss",
    is_flag=True,
    help="Go on even if the node may have the only copy of acknowledged writes, and lose those.",
)


@contextmanager
def if_unfinished(advice: str) -> Iterator[None]:
    """Around the steps that change a cluster: a Failure says how to finish or undo them, unless it does already."""
    try:
        yield
    except Unchanged, Resumable, Unverified:
        raise
    except Failure as failure:
        raise Resumable(f"{failure.message} ({advice})") from None


def protect_copy(seen: Survey, node: NodeReport, *, allow_data_loss: bool) -> None:
    """Raises Failure if a node's data must not be given up."""
    if not allow_data_loss and (reason := why_irreplaceable(seen, node)):
        raise Unchanged(f"{reason}. Do what check says, or give them up with --allow-data-loss")


async def protect_copy_now(address: Address, node: NodeReport, access: Access, *, allow_data_loss: bool) -> None:
    """The same for the cluster of this moment, because a question may have been open for a long time."""
    seen = await survey(address, access)
    protect_copy(seen, find(seen, node.line.id), allow_data_loss=allow_data_loss)


async def look(address: Address, access: Access, *, sound: bool = True) -> Survey:
    """Survey a cluster that is about to be changed. Raises Failure if it has an outdated member, and with ``sound``
    also if it is unsafe to change."""
    seen = await survey(address, access)
    for node in seen.answering:
        refuse_outdated(node.address, node.version)
    if sound:
        refuse_unhealthy(seen)
    return seen


def refuse_unhealthy(seen: Survey) -> None:
    """Raises Failure listing the problems that must be fixed first."""
    wrong: list[Finding] = [finding for finding in examine(seen) if finding.kind in UNSAFE]
    if wrong:
        listed = "; ".join(finding.text for finding in wrong)
        raise Unchanged(f"the cluster is not healthy: {listed}", hint="see check and fix")


def find(seen: Survey, word: str) -> NodeReport:
    """The node that ``word`` names: an address, an id or the beginning of one. Raises Failure."""
    try:
        address = parse_address(word)
    except ValueError:
        address = None
    start = word.strip().lower()
    found = [node for node in seen.nodes if node.address == address or (start and node.line.id.startswith(start))]
    if not found and address is not None:
        places = _resolved(address)
        found = [node for node in seen.nodes if places & {node.address, node.line.address}]
        found = found or [node for node in seen.answering if Address(node.ip, node.address.port) in places]
    if len(found) == 1:
        return found[0]
    raise Failure(f"{word!r} names {'no node' if not found else f'{len(found)} nodes'} of this cluster")


def _resolved(address: Address) -> set[Address]:
    """The IP addresses of a host name, since most clusters list their nodes by those."""
    try:
        return {Address(str(entry[4][0]), address.port) for entry in socket.getaddrinfo(address.host, address.port)}
    except OSError, UnicodeError:
        return set()


def names_of(host: str) -> set[str]:
    """A host as the user has named it, and its IP addresses."""
    return {host.strip("[]"), *(place.host for place in _resolved(Address(host.strip("[]"), 0)))}


def not_a_primary(seen: Survey, replica: NodeReport) -> Failure:
    """The error for a replica that is named where a primary is needed."""
    primary = next((f" of {node.address}" for node in seen.nodes if node.line.id == replica.line.primary), "")
    return Unchanged(f"{replica.address} is a replica{primary}: name a primary")


def primaries_of(seen: Survey) -> list[AnsweringNode]:
    """The primaries that can be reached."""
    return [node for node in seen.nodes if node.line.is_primary and node.line.joined and node.failure is None]
