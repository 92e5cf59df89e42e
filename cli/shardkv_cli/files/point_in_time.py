"""Brings AOFs back to an earlier second, for ``check-aof --truncate-to-timestamp`` and ``restore --at``."""

import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from glob import escape
from math import inf
from pathlib import Path
from typing import Any

import click
from shardkv_node.disk.durable_files import FileLock
from shardkv_node.disk.history_folders import SUFFIX as HISTORY
from shardkv_node.disk.replaced_data import FOLDER as REPLACED_DATA

from shardkv.cluster.migration.slot_state import SlotState
from shardkv.cluster.topology import nodesconf
from shardkv.cluster.topology.nodes import ranges_of
from shardkv.persist.aof.history import Period, earliest
from shardkv.values.corruption import Malformed

from ..confirmation import confirmed
from ..exits import Failure, Unchanged
from ..other_processes import is_open
from ..render import finish, print_lines, show
from ..slots import show_ranges
from .aof_files import Report, cut, examine, files_of
from .earlier_aof import Replacement, history_of, require_intact
from .snapshot_contents import slot_state_of


class BeforeTheLog(Failure):
    """The AOF was rewritten after the time that is asked for."""


@dataclass(frozen=True, slots=True)
class Cut:
    """A file and the length that it had at a time."""

    report: Report
    length: int

    def line(self) -> str:
        return f"{self.report.path}: from {self.report.size} to {self.length} bytes"

    def apply(self) -> list[dict[str, Any]]:
        """Truncate the file, and keep a backup. Returns a JSON document for that. Raises Failure."""
        return [{"file": str(self.report.path), "size": self.length, "backup": str(cut(self.report, self.length))}]


def unix_seconds(text: str) -> int:
    """A time on the command line: Unix seconds or ISO 8601, which is local time unless it has a zone."""
    try:
        seconds = int(text) if text.isdecimal() else int(datetime.fromisoformat(text).timestamp())
        shown_time(seconds)
    except ValueError, OverflowError, OSError:
        raise click.BadParameter(f"{text!r} is neither Unix seconds nor a time such as '2030-01-31 14:05:00'") from None
    return seconds


def shown_time(seconds: int) -> str:
    return f"{datetime.fromtimestamp(seconds).astimezone().isoformat(' ')} ({seconds})"


def refuse_future(seconds: int) -> None:
    """Raise Failure if this second has not begun."""
    if seconds > time.time():
        raise Unchanged(f"{shown_time(seconds)} is in the future")


def cuts_of(file: Path, seconds: int) -> list[Cut]:
    """What removes the commands after this second from a manifest's files, or from one file. Later files come first, so
    that an interruption leaves a valid AOF. Raises Failure."""
    return _cuts_in(file, _reports_of(file), seconds)


def cuts_without_moves(file: Path, seconds: int) -> list[Cut]:
    """The same, but it also raises Failure if slots have moved since that second."""
    reports = _reports_of(file)
    cuts = _cuts_in(file, reports, seconds)
    if moved := _moved_slots(_last_state(reports, cuts), _last_state(reports)):
        raise Unchanged(f"{_loss_of(moved, seconds)}: choose a later time, or accept that with restore --at --partial")
    return cuts


def _loss_of(moved: int, seconds: int) -> str:
    slots = show_ranges(ranges_of(moved))
    return f"slots {slots} have moved since {shown_time(seconds)}, and going back can lose their keys"


def _reports_of(file: Path) -> list[Report]:
    paths = files_of(file)
    return [examine(path, last=path == paths[-1], any_command=True) for path in paths]


def _cuts_in(file: Path, reports: Sequence[Report], seconds: int) -> list[Cut]:
    if not reports:
        raise Failure(f"{file} lists no files")
    first = reports[0]
    begins = first.created
    if begins is None and ".base." in first.path.name and first.timestamps:
        begins = first.timestamps[0][0]
    if begins is not None and begins > seconds:
        raise BeforeTheLog(f"{file} begins at {shown_time(begins)}, when it was last rewritten; it has nothing earlier")
    cuts: list[Cut] = []
    doubtful: Report | None = None  # it has commands without a timestamp, and nothing shows that they ran in time
    for place, report in enumerate(reports):
        stamps = report.timestamps
        kept = next((index for index, (stamped, _) in enumerate(stamps) if stamped > seconds), len(stamps))
        if kept:
            doubtful = None
        if kept in report.untimed and report.modified > seconds:
            doubtful = report
        if kept < len(stamps):
            cuts = [*(Cut(later, 0) for later in reports[:place:-1] if later.size), Cut(report, stamps[kept][1])]
            break
        if report.damage is not None and not (report.last and report.damage.torn):
            raise Failure(report.line())
    if doubtful is not None:
        raise Unchanged(
            f"{doubtful.path} has commands that were written without aof-timestamp-enabled yes, and may have run after "
            f"{shown_time(seconds)}"
        )
    return cuts


def _lengths(reports: Sequence[Report], cuts: Sequence[Cut]) -> dict[Path, int]:
    """What is left of each file."""
    return {report.path: report.size for report in reports} | {one.report.path: one.length for one in cuts}


def _last_state(reports: Sequence[Report], cuts: Sequence[Cut] = ()) -> SlotState | None:
    """The slots that an AOF records last, before the cuts. Raises Failure."""
    lengths = _lengths(reports, cuts)
    states = [packed for each in reports for offset, packed in each.slot_states if offset < lengths[each.path]]
    if not states:
        return slot_state_of(reports[0].path) if reports[0].snapshot else None
    try:
        return SlotState.unpack(states[-1])
    except Malformed as malformed:
        raise Failure(f"{reports[0].path.parent}: {malformed}") from None


def _moved_slots(then: SlotState | None, now: SlotState | None) -> int | None:
    """The bitmap of the slots that a shard has gained or lost. None if its AOF records no slots."""
    return None if now is None else now.slots ^ (then.slots if then else 0)


def _way_back(manifest: Path, seconds: int) -> tuple[Sequence[Cut | Replacement], int | None]:
    """What brings a node's AOF back to a second, and the slots that have moved since. After an earlier run, several
    AOFs cover that second, and the one that has come furthest by then is taken. Raises Failure."""
    present, history = _reports_of(manifest), history_of(manifest)
    covering = {path: _reports_of(path) for path, period in history.items() if period.covers(seconds)}
    try:
        _cuts_in(manifest, present, seconds)
    except BeforeTheLog as refusal:
        if not covering:
            raise _no_way_back(manifest, refusal, seconds, history.values()) from None
    else:
        covering = {manifest: present} | covering
    chosen, reports = max(covering.items(), key=lambda item: _last_second(item[1], seconds))
    _refuse_removed_time(manifest, _last_second(reports, seconds), seconds)
    if chosen != manifest:
        require_intact(files_of(chosen), history[chosen])
    cuts = _cuts_in(chosen, reports, seconds)
    moved = _moved_slots(_last_state(reports, cuts), _last_state(present))
    return cuts if chosen == manifest else [Replacement(manifest, _lengths(reports, cuts))], moved


def _last_second(reports: Iterable[Report], until: float) -> int:
    """The last second up to a time in which these files were begun or written, or 0."""
    seconds = (each for report in reports for each in (report.created or 0, *dict(report.timestamps)))
    return max((second for second in seconds if second <= until), default=0)


def _refuse_removed_time(manifest: Path, last: int, seconds: int) -> None:
    """Raise Failure if an earlier run has removed writes before and after a second, and left none after ``last``."""
    paths = sorted(manifest.parent.glob(f"{escape(manifest.stem)}.[0-9]*.backup*"))
    backups = [examine(path, last=True, any_command=True) for path in paths]
    if last < _last_second(backups, seconds) <= seconds < _last_second(backups, inf):
        name = max(backups, key=lambda backup: _last_second([backup], seconds)).path.name
        raise Unchanged(
            f"{manifest} was taken back before, and lacks writes up to {shown_time(seconds)}. First copy {name} and "
            "the other backups of that run back, or move them away to go on without those writes"
        )


def _no_way_back(manifest: Path, refusal: BeforeTheLog, seconds: int, history: Iterable[Period]) -> Failure:
    reason = refusal.message
    if (begins := earliest(period for period in history if period.begins > seconds)) is not None:
        reason = f"the history of {manifest} has nothing from that time until {shown_time(begins)}"
    if not _is_of_replica(manifest):
        return BeforeTheLog(reason)
    return Unchanged(
        f"{reason}. It is a replica's: move {manifest.parent} and the replica's snapshot out of the folder, and it "
        "will copy its primary"
    )


def refuse_running(file: Path) -> None:
    """Raise Failure if a node seems to use this AOF: it holds its lock or that of its nodes.conf, or has it open."""
    folder = file.absolute().parent
    # The names of an AOF's files begin like that of its manifest.
    locks = [
        lock for lock in folder.glob("*.manifest.lock") if file.name.startswith(lock.name[: -len("manifest.lock")])
    ]
    locks += folder.parent.glob("*.lock") if file.name.endswith(".manifest") else ()
    if any(FileLock.is_held(lock.with_suffix("")) for lock in locks) or any(map(is_open, files_of(file)[-1:])):
        raise Unchanged(f"{file} is in use: stop its node first")


def _is_of_replica(manifest: Path) -> bool:
    try:
        view = nodesconf.load((manifest.parent.parent / "nodes.conf").read_text(errors="replace"))
    except OSError, nodesconf.NodesConfFault:
        return False
    return view is not None and view.me.is_replica


def _is_in_use(manifest: Path) -> bool:
    """Whether a node would load this AOF."""
    home = manifest.parent.parent.name
    return not manifest.name.startswith("temp-") and home not in (REPLACED_DATA, manifest.stem + HISTORY)


def restore_folders(
    folders: Sequence[Path], seconds: int, *, yes: bool, dry_run: bool, as_json: bool, partial: bool = False
) -> None:
    """Bring every AOF below these folders back to a second, after all have been checked. ``partial``: also if slots
    have moved since. Raises Failure."""
    refuse_future(seconds)
    manifests: dict[Path, None] = {}
    for folder in folders:
        found = sorted(filter(_is_in_use, folder.resolve().rglob("*.manifest")))
        if not found:
            raise Failure(f"there is no AOF (*.manifest) below {folder}")
        manifests |= dict.fromkeys(found)
    cuts: list[Cut | Replacement] = []
    moved = 0
    for manifest in manifests:
        refuse_running(manifest)
        its_cuts, slots = _way_back(manifest, seconds)
        cuts += its_cuts
        moved |= slots or 0
        if slots is None and its_cuts and (manifest.parent.parent / "nodes.conf").exists():
            show(f"Warning: {manifest} records no slots. If any have moved since, their keys can be lost.", err=True)
    if moved:
        loss = _loss_of(moved, seconds)
        if not partial:
            raise Unchanged(f"{loss}: choose a later time, or accept that with --partial")
        show(f"Warning: {loss}.", err=True)
    print_lines(as_json, *(f"  {one.line()}" for one in cuts))
    if dry_run:
        finish("restore", "planned", as_json, "Nothing was changed (--dry-run).", at=seconds, files=len(cuts))
        return
    if cuts:
        confirmed(f"Remove the writes after {shown_time(seconds)} from {len(cuts)} file(s)?", yes=yes)
    for manifest in manifests:  # The question may have been open for a long time.
        refuse_running(manifest)
    done = [backup for one in cuts for backup in one.apply()]
    line = f"{len(manifests)} AOF(s) end at {shown_time(seconds)}. Start the nodes with appendonly yes."
    print_lines(as_json, *(f"  {one['file']} is kept whole as {Path(one['backup']).name}" for one in done))
    finish(
        "restore",
        "partial" if moved else "done",
        as_json,
        line,
        at=seconds,
        cut=done,
    )
