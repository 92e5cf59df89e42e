"""``shardkv-admin import redis://...``: the prompts and messages of a live import."""

import dataclasses
import os
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from ..access import Access
from ..address import Address
from ..confirmation import confirmed
from ..exits import Failure, run
from ..render import finish, print_lines, show
from ..shell_commands import redis_cli_command
from .conflict_check import ConflictCheck
from .display import Display
from .dry_run import predict_refusal
from .feed import Feed
from .following import SIGNALLED_HOLD_SECONDS, Following, ImportProgress
from .imported_keys import ImportedKeys
from .permit import Permit, counted
from .plan import ImportPlan, endpoint_of, plan_import, usual_positions
from .position import InUse, end_position, keep_position, locked, record_path
from .saved_values import SavedValues
from .servers import reach
from .shard_importer import ShardImporter
from .source import Shard

#: Values may be large, and servers busy.
ANSWER_SECONDS: Final = 60.0
#: Once the target has caught up, --replace would undo the writes of its clients.
_LATER: Final = " without --replace"


@dataclass(frozen=True, slots=True)
class ImportOptions:
    """The command-line options of a live import."""

    replace: bool
    wait: bool
    hold: float | None
    position: Path | None
    yes: bool
    dry_run: bool
    as_json: bool
    rehearse: bool
    redis_cli: Sequence[str]  #: the options with which that program reaches the source

    @property
    def follows(self) -> bool:
        """Whether the import goes on until it is stopped."""
        return self.hold is None and not self.wait


def import_live(source: Address, outside: Access, to: Address, access: Access, options: ImportOptions) -> None:
    """Copy a server or cluster into another one, and follow it. Raises Failure."""
    access, outside = _with_long_timeout(access), _with_long_timeout(outside)

    def paths() -> list[Path]:
        return [options.position] if options.position else run(lambda: usual_positions(source, outside, to, access))

    def planned(path: Path) -> ImportPlan:
        return run(lambda: plan_import(source, outside, to, access, path))

    plan = planned(path := paths()[0])
    print_lines(options.as_json, *_described(plan, source, to), *_cutover_plan(source, options))
    if options.dry_run:
        permit = _permit(plan, path, replace=options.replace)
        with closing(permit.imported), closing(SavedValues(None)) as saved:
            run(lambda: predict_refusal(plan, outside, access, permit, saved))
        _warn_of_adopted(permit)
        finish("import", "planned", options.as_json, "Nothing was changed (--dry-run).", keys=plan.total)
        return
    confirmed(_question(plan, source, to, replace=options.replace), yes=options.yes)

    async def go() -> Following:
        importers = await _importers(plan, outside, access, permit, saved)
        following = Following(importers, outside, plan.position, path, display.update, rehearses=options.rehearse)

        def in_step(seen: ImportProgress) -> None:
            _warn_of_adopted(permit)
            display.in_step(_moment(seen, source, to, options), follows=options.follows)

        await following.run(wait=options.wait, hold=options.hold, in_step=in_step)
        return following

    with ExitStack() as locks:
        plan = planned(path := _lock_one(paths(), locks))  # Another import may have run since the question.
        switch = _switch(plan, to, run(lambda: endpoint_of(plan.target)))
        permit = _permit(plan, path, replace=options.replace)
        locks.callback(permit.imported.close)
        if plan.displaces:
            permit.imported.before_saving = partial(_keep_other_import, path)
        saved = locks.enter_context(closing(SavedValues(path)))
        try:
            with Display(plan.total, quiet=options.as_json) as display:
                following = run(go)
        finally:
            if permit.imported.is_saved:  # A run that is refused takes nothing over.
                _warn_of_adopted(permit)
        _conclude(following, source, to, path, options, saved.files, switch=switch)


def _lock_one(paths: Sequence[Path], locks: ExitStack) -> Path:
    """Lock the first position file that is not in use. The last is the source's own, so it must be free anyway. Raises
    Failure."""
    *preferred, own = paths
    locks.callback(locked(own).release)
    for path in preferred:
        with suppress(InUse):
            locks.callback(locked(path).release)
            return path
    return own


def _keep_other_import(path: Path) -> None:
    show(f"Warning: {path} belonged to another import. Give that one --position {keep_position(path)}.", err=True)


def _warn_of_adopted(permit: Permit) -> None:
    if permit.adopted:
        show(
            f"Warning: the target already has the source's values in {counted(permit.adopted)}. An import takes these "
            "for its own, so they change or are deleted when the source changes or deletes them.",
            err=True,
        )
        permit.adopted = set()


def _permit(plan: ImportPlan, path: Path, *, replace: bool) -> Permit:
    """What the earlier runs have recorded. Raises Failure."""
    position, imported = plan.position, ImportedKeys(record_path(path), takes_back=replace)
    imported.load()
    caught_up = position.followed
    if not plan.continues:
        imported.release()
        caught_up = imported.exceeds(0)
    return Permit(imported, replace, caught_up, set(position.servers), set(position.sources))


def _switch(plan: ImportPlan, to: Address, endpoint: Address | None) -> str:
    """The sentences that tell where the clients go after a cutover."""
    switch = f"Switch the clients to {endpoint or to} now, and stop the source."
    if endpoint:
        return f"{switch} That is an endpoint port; cluster clients and Sentinel clients use {to} instead."
    if plan.target.clustered and not plan.source.shards[0].slots:
        return f"{switch} They need cluster support there, unless the nodes have cluster-proxy."
    return switch


def _conclude(
    following: Following,
    source: Address,
    to: Address,
    path: Path,
    options: ImportOptions,
    saved: Sequence[Path],
    *,
    switch: str,
) -> None:
    """Print the outcome, after a cutover with ``switch``. Raises Failure if the target is incomplete."""
    standing = following.standing
    complete = following.held if following.hold is not None or options.hold is not None else following.verified
    if not complete:
        raise Failure(f"interrupted: {to} does not have everything yet; the same command resumes from here")
    show(*(f"Warning: {warning}." for warning in following.warnings), err=True)
    more: dict[str, object] = {"saved": list(map(str, saved))} if saved else {}
    if following.closed:
        more["reopen"] = commands = [
            redis_cli_command(place, "CLIENT", "UNPAUSE", options=options.redis_cli) for place in following.closed
        ]
        outcome, lag = "held", 0
        line = "\n  ".join(
            [
                f"Nothing is missing. {switch} {source} stays closed: its writers wait until it is stopped or "
                "restarted, or until you open it again with:",
                *commands,
            ]
        )
        try:
            end_position(path)  # A later import starts from scratch, but the record shows what clients delete.
        except Failure as failure:
            raise Failure(f"{failure.message}. The cutover itself has succeeded. {line}") from None
    elif following.held:
        outcome, lag = "rehearsed", 0
        more["pause_seconds"] = round(following.paused_for, 3)
        line = (
            f"The rehearsal has paused writes for {following.paused_for:.2f} s. {source} takes writes again, so do not "
            f"switch the clients. The same command without --rehearse{' and --replace' * options.replace} cuts over."
        )
    else:
        outcome, lag = "in step", standing.lag
        line = f"{to} has everything that {source} had. The same command{_LATER * options.replace} resumes from here."
    finish(
        "import",
        outcome,
        options.as_json,
        line,
        copied=standing.copied,
        compared=standing.compared,
        differed=standing.differed,
        lag=lag,
        **more,
    )


def _with_long_timeout(access: Access) -> Access:
    """The same access settings with a longer timeout."""
    return dataclasses.replace(access, timeout=max(access.timeout, ANSWER_SECONDS))


def _described(plan: ImportPlan, source: Address, to: Address) -> list[str]:
    """A description of source and target."""
    shards, owners = len(plan.source.shards), len(set(plan.target.owners.values()))
    kind = f"cluster of {shards} primaries" if plan.source.shards[0].slots else "server"
    there = f"cluster of {owners} primaries" if plan.target.clustered else "server"
    return [
        f"from {source}: {kind}, version {plan.source.version}, {plan.total} key(s)",
        f"into {to}: {there}, {plan.there} key(s)",
    ]


def _cutover_plan(source: Address, options: ImportOptions) -> list[str]:
    """What a cutover of this run does to the source."""
    if options.wait and options.hold is None:
        return []
    if options.rehearse:
        return [f"The rehearsal of the cutover pauses writes on {source}, and then frees it again."]
    return [f"After a cutover, {source} stays closed for writes."]


def _question(plan: ImportPlan, source: Address, to: Address, *, replace: bool) -> str:
    action = f"Resume the import into {to}" if plan.resumed else f"Copy everything into {to}, and follow {source}"
    return f"{action}{', undoing what others have written to the same keys there' * (replace and plan.there > 0)}?"


def _moment(seen: ImportProgress, source: Address, to: Address, options: ImportOptions) -> list[str]:
    """The message and cutover instructions for when the target has caught up."""
    equal = f"{seen.compared} key(s) compared"
    if seen.differed:
        equal += f", {seen.differed} of them differed and were reread"
    lines = [f"In sync: {to} has everything that {source} has ({equal})."]
    if options.follows:
        lines += [
            f"To {'rehearse the cutover' if options.rehearse else 'switch without losing a write'}, run: "
            f"kill -USR1 {os.getpid()}",
            f"The import then pauses writes, copies the last ones within {SIGNALLED_HOLD_SECONDS:g} s, and reports the "
            "result.",
            f"For another time, press Ctrl-C and run the same command with --hold SECONDS"
            f"{' and' * options.replace}{_LATER * options.replace}.",
        ]
    return lines


async def _importers(
    plan: ImportPlan, outside: Access, access: Access, permit: Permit, saved: SavedValues
) -> list[tuple[Shard, ShardImporter]]:
    """One for each primary of the source, each with connections of its own."""
    position, check = plan.position, ConflictCheck(permit, saved)
    importers = []
    for shard in plan.source.shards:
        part = position.part(shard.slots)
        feed = Feed(shard.find, outside, (part.history, part.offset) if part else None)
        importer = ShardImporter(
            feed,
            await reach(plan.target.address, access),
            outside,
            shard.scope,
            place=(part.offset, part.database) if part else None,
            permit=permit,
            check=check,
        )
        importers.append((shard, importer))
    return importers
