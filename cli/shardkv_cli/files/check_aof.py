"""``shardkv-admin check-aof``: validates an AOF, locates damage and optionally repairs it."""

import sys
from collections.abc import Sequence
from pathlib import Path

import click

from ..access import json_option
from ..confirmation import confirmed
from ..exits import OK, PROBLEM, UNVERIFIED, Failure
from ..render import emit, show
from .aof_files import Report as Report
from .aof_files import complete, cut, examine, files_of
from .point_in_time import cuts_without_moves, refuse_running, shown_time, unix_seconds


def truncate(file: Path, seconds: int, *, as_json: bool) -> None:
    """Remove the commands after this second. Raises Failure."""
    refuse_running(file)
    done = [backup for one in cuts_without_moves(file, seconds) for backup in one.apply()]
    if as_json:
        emit({"command": "check-aof", "at": seconds, "cut": done})
        return
    for one in done:
        click.echo(f"{one['file']} was truncated to {one['size']} bytes; the original is in {one['backup']}")
    click.echo(f"{file} has no commands after {shown_time(seconds)}.")


def repair(reports: Sequence[Report], *, yes: bool, quiet: bool) -> None:
    """Truncate the last file. Raises Failure if that cannot repair the damage."""
    for report in reports:
        if report.damage is None:
            continue
        if not report.last:
            raise Failure(f"{report.path} can't be repaired: it is not the last file, and later files depend on it")
        if report.snapshot and not report.sound:
            raise Failure(f"{report.path} can't be repaired: its RDB preamble is damaged")
        refuse_running(report.path)
        lost = report.size - report.sound
        confirmed(f"Truncate {report.path} from {report.size} to {report.sound} bytes ({lost} are lost)?", yes=yes)
        refuse_running(report.path)  # The question may have been open for a long time.
        copy = cut(report)
        if not quiet:
            click.echo(f"{report.path} was truncated to {report.sound} bytes; the original is in {copy}")


@click.command("check-aof")
@click.argument("file", type=click.Path(path_type=Path), metavar="FILE")
@click.option(
    "--fix", is_flag=True, help="Apply the journal, truncate the last file to its valid part, and keep a backup."
)
@click.option(
    "--truncate-to-timestamp",
    "until",
    type=unix_seconds,
    metavar="TIME",
    help="Remove the commands after this second (Unix seconds or ISO 8601), and keep a backup.",
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@json_option
def check_aof(file: Path, fix: bool, yes: bool, as_json: bool, until: int | None = None) -> None:
    """Check an append-only file (AOF) and report its contents, or where and how it is damaged.

    FILE is a manifest (all its files are read), a single log file, or a base.

    Exit code 3 means that the files are well-formed, but have commands that are not built in, such as those of your own
    modules. --fix never cuts at such a command, nor a file of a running node.
    """
    if until is not None:
        if fix:
            raise click.UsageError("--fix and --truncate-to-timestamp cannot be combined")
        truncate(file, until, as_json=as_json)
        return
    paths = files_of(file)
    reports = [examine(path, last=path == paths[-1]) for path in paths]
    damaged = any(report.damage is not None for report in reports)
    if not as_json:
        for report in reports:
            click.echo(report.line(), err=report.damage is not None)
    if damaged and fix:
        repair(reports, yes=yes, quiet=as_json)
    for report in reports:
        if report.journal is not None and fix:
            refuse_running(report.path)
            complete(report.path)
        elif report.journal is not None:
            show("A node completes the AOF from its journal when it starts. Before Redis does, run --fix.", err=True)
    unknown = ", ".join(dict.fromkeys(repr(name) for report in reports for name in report.unknown))
    if unknown:
        show(
            f"{file} could not be verified, because these commands are not built in: {unknown}. A node that has their "
            "module can load it.",
            err=True,
        )
    if as_json:
        emit({"command": "check-aof", "files": [report.document() for report in reports], "fixed": damaged and fix})
    elif not (damaged or unknown):
        click.echo(f"{file} is valid.")
    elif damaged and not fix and all(report.damage is None or report.last for report in reports):
        click.echo("--fix truncates it there, and keeps a copy.", err=True)
    sys.exit((OK if fix else PROBLEM) if damaged else UNVERIFIED if unknown else OK)
