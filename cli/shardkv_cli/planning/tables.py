"""The plan of a new cluster as a table, and as a JSON document."""

from typing import Any

from rich.table import Table

from .plan import ClusterPlan, Step
from .survival import survival


def plan_table(plan: ClusterPlan) -> Table:
    """The plan of a new cluster, a primary with its replicas below it."""
    table = Table(title="The new cluster", title_justify="left")
    for name in ("node", "role", "slots", "number"):
        table.add_column(name, justify="right" if name == "number" else "left")
    for primary in plan.primaries:
        table.add_row(
            str(primary.member.address),
            "primary",
            f"{primary.first}-{primary.last}",
            str(primary.last - primary.first + 1),
        )
        for replica in primary.replicas:
            beside = " (same host)" if replica.host == primary.member.host else ""
            table.add_row(f"  {replica.address}", f"replica of {primary.member.address}{beside}", "", "")
    for witness in plan.witnesses:
        table.add_row(str(witness.address), "witness", "", "")
    if plan.voters:
        table.caption = f"Voters: {', '.join(str(voter.address) for voter in plan.voters)}"
        table.caption_justify = "left"
    return table


def plan_warnings(plan: ClusterPlan) -> list[str]:
    """The warnings to show before the confirmation prompt."""
    if not plan.conflicts:
        return []
    replicas = sum(len(primary.replicas) for primary in plan.primaries)
    return [
        f"Note: {len(plan.conflicts)} of {replicas} replicas are on the host of their primary; "
        "the given hosts allow no better placement."
    ]


def plan_document(plan: ClusterPlan) -> dict[str, Any]:
    """The plan as a JSON document."""
    return {
        "primaries": [
            {
                "address": str(primary.member.address),
                "id": primary.member.id,
                "slots": [[primary.first, primary.last]],
                "epoch": primary.epoch,
                "replicas": [
                    {
                        "address": str(replica.address),
                        "id": replica.id,
                        "same_host": replica.host == primary.member.host,
                    }
                    for replica in primary.replicas
                ],
            }
            for primary in plan.primaries
        ],
        "witnesses": [{"address": str(witness.address), "id": witness.id} for witness in plan.witnesses],
        "voters": [voter.id for voter in plan.voters],
        "survival": list(survival(plan)),
        "steps": [step_document(step) for step in plan.steps],
    }


def step_document(step: Step) -> dict[str, Any]:
    """One command of a plan as a JSON document."""
    return {"address": str(step.member.address), "command": list(step.words)}
