"""What ``backup`` asks of a cluster beside its snapshots: its options and users, and a record of the backup.

Neither can fail a backup. Each function adds to ``warnings`` what it had to leave out.
"""

from collections.abc import Sequence

from shardkv.errors import ReplyError

from ..access import Access
from ..address import Address
from ..client import connect
from ..exits import Failure
from ..files.backup_configuration import SavedConfiguration
from ..server_texts import Error, says
from ..survey.asking import read_options
from ..survey.configuration import shared_of, users_of
from ..survey.intentions import HOST_CHANGE, WANTED_REPLICAS


async def fetch_configuration(
    places: Sequence[Address], access: Access, warnings: list[str]
) -> SavedConfiguration | None:
    """The cluster's options and users, from the first of these nodes that tells them."""
    reasons = []
    for place in places:
        try:
            return await _configuration_at(place, access, warnings)
        except Failure as failure:
            reasons.append(failure.message)
    warnings.append(f"the backup has no users and options, because {reasons[0]}")
    return None


async def _configuration_at(place: Address, access: Access, warnings: list[str]) -> SavedConfiguration:
    async with connect(place, access) as client:
        if (shared := await shared_of(client)) is None:
            raise Failure(f"{place} is no node of shardkv, or this user may not run CLUSTER SHARED")
        # These two describe the cluster's hosts, and a backup is restored into any layout.
        names = [name for name in shared.options if name not in (HOST_CHANGE, WANTED_REPLICAS)]
        values = shared.option_values or await read_options(client, *names)
        rules = await users_of(client) if shared.users else {}
    options = {name: values[name] for name in names if name in values}
    users = {name: rules[name].removeprefix(f"user {name} ") for name in shared.users if name in rules}
    if lacking := [name for name in names if name not in options]:
        warnings.append(f"the backup lacks the options {', '.join(lacking)}, which CONFIG GET on {place} does not show")
    if lacking := [name for name in shared.users if name not in users]:
        warnings.append(f"the backup lacks the users {', '.join(lacking)}, which ACL LIST on {place} does not show")
    return SavedConfiguration(options, users, shared.deleted_users)


async def mark_backup(places: Sequence[Address], access: Access, warnings: list[str]) -> None:
    """Let the first of these nodes that can do so record that the cluster has a backup of its present data."""
    reasons = []
    for place in places:
        try:
            async with connect(place, access) as client:
                reply = await client.call("CLUSTER", "MARK-BACKUP")
        except Failure as failure:
            reasons.append(failure.message)
            continue
        if not isinstance(reply, ReplyError):
            return
        answer = "does not know CLUSTER MARK-BACKUP" if says(reply, Error.UNKNOWN_COMMAND) else f"says: {reply.text}"
        reasons.append(f"{place} {answer.rstrip('.')}")
    warnings.append(f"the cluster has not recorded this backup for its metrics, because {reasons[0]}")
