"""``shardkv-admin check``: verifies slot coverage, node health and agreement. Read-only."""

import sys
from typing import Any

import click

from ..access import Access, access_options, json_option
from ..address import Address, address_word
from ..advice.diagnosis import diagnose
from ..advice.examination import (
    _DAY,
    differing_configurations,
    differing_definitions,
    examine,
    foreign_replicas,
    replaced_data,
    replicas_of,
    single_copies,
    unmet_intentions,
)
from ..advice.findings import Finding
from ..advice.losses import what_can_be_lost
from ..advice.remedies import remedy
from ..advice.replica_data import compare_replicas, differing_replicas
from ..advice.risks import risks
from ..exits import OK, PROBLEM, run
from ..render import Progress, emit, errors_as_json, show
from ..shell_commands import printable
from ..slots import SLOTS
from ..survey.asking import survey
from ..survey.configuration import configurations
from ..survey.definitions import compare
from ..survey.reports import Survey
from ..survey.tables import node_document, nodes_table


def document(seen: Survey, findings: list[Finding]) -> dict[str, Any]:
    """The result of a check as a JSON document."""
    copies = replicas_of(seen)

    def listed(serious: bool) -> list[dict[str, Any]]:
        return [
            {"kind": finding.kind, "text": finding.text, "nodes": list(finding.nodes)}
            | ({"remedy": remedy(finding, seen)} if serious else {})
            for finding in findings
            if finding.serious is serious
        ]

    return {
        "command": "check",
        "address": str(seen.asked),
        "ok": not any(finding.serious for finding in findings),
        "problems": listed(True),
        "warnings": listed(False),
        "losses": list(what_can_be_lost(seen)),
        "nodes": [{**node_document(node), "replicas": copies[node.line.id]} for node in seen.nodes],
    }


@click.command("check")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.option("--data", is_flag=True, help="Also compare all data of every replica with those of its primary.")
@access_options
@json_option
@click.option("--dry-run", is_flag=True, help="Accepted for uniformity: a check never changes anything.")
def check(address: Address, access: Access, as_json: bool, dry_run: bool, data: bool = False) -> None:
    """Verify that the cluster of HOST:PORT is healthy and that its nodes agree.

    Checks that every slot has exactly one primary, all nodes are reachable and agree, every replica has caught up and
    has as many keys as its primary, no slot is open, and all shards have the same search definitions and functions.
    Every primary with slots must accept writes. Otherwise it says what clients notice, the cause and the next step;
    --json lists every symptom.

    For a healthy cluster it says which acknowledged writes a crash, a failover or a lost disk can lose.

    Warns, with the repair, of each host or zone whose loss would stop writes or lose data, of unevenly spread primaries
    and replicas, of replicas whose options keep them from being elected, and of certificates that expire soon.

    With --data it also compares every value, TTL, consumer group, function and index definition, at the same point of
    the replication stream on each node. Clients can go on writing meanwhile.

    Exit code 0: healthy, perhaps with warnings; 1: problems found, or the node is unreachable.
    """
    if dry_run and not as_json:
        click.echo("A check changes nothing, with or without --dry-run.", err=True)
    with errors_as_json(as_json, command="check", address=str(address), ok=False):
        seen = run(lambda: survey(address, access))
        comparison = run(lambda: compare(seen, access))
        told = run(lambda: configurations(seen, access))
        with Progress(quiet=as_json) as progress:
            replicas = run(lambda: compare_replicas(seen, access, data=data, progress=progress))
    findings = [
        *examine(seen),
        *differing_replicas(replicas, data=data),
        *differing_definitions(comparison),
        *differing_configurations(told),
        *foreign_replicas(seen),
        *unmet_intentions(seen),
        *single_copies(seen),
        *replaced_data(seen),
    ]
    findings.sort(key=lambda finding: not finding.serious)
    problems = sum(finding.serious for finding in findings)
    if as_json:
        emit(document(seen, findings))
    else:
        diagnosis, warnings = diagnose(seen, findings)
        show(*(map(printable, diagnosis) if diagnosis else [nodes_table(seen.nodes)]))
        show(*(f"warning: {printable(finding.text)}" for finding in warnings))
        soonest = min((left for node in seen.answering for _, left in node.certificates), default=0)
        if soonest > 0 and not diagnosis:
            show(f"The first TLS certificate expires in {soonest // _DAY} day(s).")
        if data:
            equal = sum(not (result.differs or result.failure) for result in replicas)
            total = sum(node.line.primary is not None for node in seen.nodes)
            show(f"{equal} of {total} replica(s) have their primary's data.")
        if not (problems or diagnosis):
            show(*map(printable, what_can_be_lost(seen)))
        if problems or not diagnosis:
            show(summary(seen, problems))
    sys.exit(PROBLEM if problems else OK)


def summary(seen: Survey, problems: int) -> str:
    """The summary line."""
    primaries = [node for node in seen.nodes if node.line.is_primary and node.line.slots]
    counts = replicas_of(seen)
    spread = sorted({counts[node.line.id] for node in primaries}) or [0]
    replicas = str(spread[0]) if len(spread) == 1 else f"{spread[0]} to {spread[-1]}"
    if problems:
        return f"{problems} problem(s) found. --json lists them."
    caveat = (
        " Read the warnings: a failure could find it unprepared."
        if any(risks(seen)) or any(single_copies(seen))
        else ""
    )
    return (
        f"Healthy: {SLOTS} slots served by {len(primaries)} primaries with {replicas} replica(s) each, "
        f"and all {len(seen.nodes)} nodes agree.{caveat}"
    )
