"""What ``up`` does while its nodes run: joins them to the cluster, and runs the keeper."""

import json
import signal
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import trio

from ..access import Access
from ..address import Address
from ..advice.examination import examine
from ..client import connect
from ..exits import Failure
from ..launcher.board import Board
from ..launcher.supervise import Launcher
from ..survey.view import parse_info
from ..waiting import remaining
from .keeper import Keeper
from .keeper_log import KeeperLog

LOG: Final = "keeper.log"
WHOLE_SECONDS: Final = 60.0
JOIN_SECONDS: Final = 15.0

#: Creates a keeper from some node addresses and a function that lists the nodes that should be members.
type KeeperOf = Callable[[Sequence[Address], Callable[[], Collection[Address]]], Keeper]


async def require_cluster(seed: Address, access: Access) -> None:
    """Raises Failure unless a node belongs to a cluster, or to one that is being made."""
    async with connect(seed, access) as client:
        if parse_info(await client.text("INFO", "cluster")).get("cluster_enabled") != "1":
            raise Failure(f"{seed} is not a cluster member: it does not run in cluster mode")
        info = parse_info(await client.text("CLUSTER", "INFO"))
        if info.get("cluster_slots_assigned") == "0" and info.get("cluster_known_nodes") == "1":
            raise Failure(f"{seed} is not a cluster member: it has no peers and no slots")


@dataclass(frozen=True, slots=True)
class Companion:
    """Runs alongside the nodes of a launcher. ``gather`` makes a cluster of them and others, if there is none yet."""

    keeper_of: KeeperOf
    gather: Callable[[Keeper], Awaitable[None]] | None
    seed: Address | None
    folder: Path
    keep: bool
    as_json: bool
    joined: Callable[[str], None]  #: called when the nodes are members, or a keeper goes on trying

    async def go_along(self, launcher: Launcher) -> None:
        """Runs until the nodes are stopped."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._work, launcher)
            await launcher.wait_stopping()
            nursery.cancel_scope.cancel()

    async def _work(self, launcher: Launcher) -> None:
        problem = await launcher.wait_ready()
        own = launcher.answering
        keeper = self.keeper_of(own if self.seed is None else [self.seed, *own], lambda: launcher.answering)
        try:
            await (bring_in(keeper) if self.gather is None else self.gather(keeper))
        except Failure as failure:
            # A keeper retries by itself and reports the problem.
            if self.gather is not None or not self.keep:
                launcher.fail(failure.message)
                return
        self.joined(problem)
        if self.keep:
            if not self.as_json:
                launcher.say(how_to_reach(own[0]))
            await keeper.run(KeeperLog(launcher.say, self.as_json, self.folder / LOG))
        else:
            print_state(launcher, await trouble(keeper), own[0], self.as_json)


async def bring_in(keeper: Keeper) -> None:
    """Have the nodes join. A cluster that is just being made may refuse them for a moment. Raises Failure."""

    async def refusal() -> Failure | None:
        try:
            await keeper.bring_in()
        except Failure as failure:
            return failure
        return None

    if failure := await remaining(refusal, JOIN_SECONDS):
        raise failure


async def trouble(keeper: Keeper) -> str:
    """What is wrong with the cluster after it has had time to converge; empty if nothing is."""

    async def wrong() -> str:
        try:
            return next((found.text for found in examine(await keeper.look()) if found.serious), "")
        except Failure as failure:
            return failure.message

    return await remaining(wrong, WHOLE_SECONDS)


def print_state(launcher: Launcher, wrong: str, place: Address, as_json: bool) -> None:
    """Prints the cluster's state and how to connect."""
    if as_json:
        launcher.say(json.dumps({"address": str(place), "state": "idle", "why": wrong}))
    else:
        stands = f"The cluster is not healthy: {wrong}." if wrong else "The cluster is ready."
        launcher.say(f"{stands} {how_to_reach(place)}")


def how_to_reach(place: Address) -> str:
    """The redis-cli command for connecting."""
    return f"Connect with: redis-cli -c -h {place.host} -p {place.port}"


async def run_keeper_only(keeper: Keeper, as_json: bool) -> None:
    """Runs a keeper without local nodes, until SIGINT or SIGTERM."""
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(keeper.run, KeeperLog(Board([], as_json).line, as_json))
            async for _ in signals:
                break
            nursery.cancel_scope.cancel()
