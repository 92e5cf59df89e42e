"""What ``up --detach`` does once its nodes run in the background: it waits for a healthy cluster, and shows it."""

import shutil
from pathlib import Path

from ..access import Access
from ..address import Address
from ..advice.examination import examine
from ..advice.findings import Finding
from ..exits import Failure, run
from ..render import emit, show
from ..shell_commands import admin_command, stopping_command
from ..survey.asking import survey
from ..survey.reports import Survey
from ..survey.tables import nodes_table
from ..waiting import remaining
from .companion import WHOLE_SECONDS, how_to_reach


async def until_healthy(place: Address, access: Access) -> Survey:
    """Waits until a cluster passes the check, and for a while until its replicas have their data. Raises Failure."""
    seen = Survey(place, ())

    async def problems() -> list[Finding]:
        nonlocal seen
        seen = await survey(place, access)
        return [found for found in examine(seen) if found.serious]

    if serious := [found.text for found in await remaining(problems, WHOLE_SECONDS) if found.kind != "copying"]:
        raise Failure(
            f"the cluster runs but is not healthy: {serious[0]} ({admin_command('check', place)} has details)"
        )
    return seen


def show_cluster(place: Address, access: Access, folder: Path, *, was_running: bool, as_json: bool) -> None:
    """Shows the nodes, and how to connect, once the cluster is healthy. Raises Failure."""
    seen = run(lambda: until_healthy(place, access))
    if as_json:
        result = "unchanged" if was_running else "done"
        emit({"command": "up", "result": result, "address": str(place), "dir": str(folder)})
        return
    show(nodes_table(seen.nodes, title="The cluster is already running" if was_running else "The cluster is ready"))
    if ports := sorted(
        node.endpoint_port for node in seen.answering if node.endpoint_port and node.address.host == place.host
    ):
        show(f"Applications connect to redis://{Address(place.host, ports[0])}, or to any other endpoint port.")
    show(how_to_reach(place), f"Stop it with: {stopping_command(folder)}")
    if shutil.which("redis-cli") is None:
        show("redis-cli is missing here: it comes with the package redis-tools, elsewhere called redis")
