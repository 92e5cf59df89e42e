"""Says which loss of a host a planned cluster will survive. No I/O."""

from collections.abc import Iterator, Sequence

from .plan import ClusterPlan


def survival(plan: ClusterPlan) -> Iterator[str]:
    """Whole sentences, for the prompt."""
    hosts = list(dict.fromkeys(member.host for member in plan.members))
    if len(hosts) == 1:
        yield "All nodes are on one host, so the cluster stops with that host, and loses its data with that disk."
        return
    shards = [{node.host for node in (primary.member, *primary.replicas)} for primary in plan.primaries]
    voters = [voter.host for voter in plan.voters or [primary.member for primary in plan.primaries]]
    with_only_copy = [host for host in hosts if {host} in shards]
    with_most_votes = [host for host in hosts if 2 * voters.count(host) >= len(voters)]
    if with_only_copy:
        yield f"The loss of {_any_of(with_only_copy)} loses the only copy of a shard. Give it replicas on other hosts."
    if with_most_votes:
        yield f"The loss of {_any_of(with_most_votes)} stops the cluster, because it needs most votes. Use three hosts."
    if not (with_only_copy or with_most_votes):
        yield "The cluster will survive the loss of any one host."


def _any_of(hosts: Sequence[str]) -> str:
    return f"the host {' or '.join(hosts)}"
