"""BACKUP: a copy of a node's data as of a chosen moment, taken while it serves. ``preload-file`` restores it."""

from collections.abc import Callable
from functools import partial
from typing import Final

from ...declaration.flags import Flags
from ...declaration.reach import Reach
from ...declaration.spec import command, container
from ...errors import ReplyError
from ...persist.aof.backup import BackupPort
from ...resp.replies import OK, Simple
from ...state.context import Context
from ...utf8 import to_bytes

_subcommand: Final = partial(command, flags=Flags.ADMIN | Flags.NOSCRIPT, group="server", since="8.10.0")

container(
    "BACKUP",
    group="server",
    reach=Reach.SNAPSHOT,
    since="8.10.0",
    doc="A container for commands that back up the node's data.",
)


def _backup(ctx: Context, *states: str) -> BackupPort:
    """The node's backup, which must be in one of these states if any are given. Raises ReplyError."""
    backup = ctx.readiness.aof.backup
    if backup is None:
        raise ReplyError("ERR BACKUP needs a node: an embedded engine has no files")
    if states and backup.status.state not in states:
        name = ctx.command.word.upper()
        raise ReplyError(f"ERR {name} needs the state {' or '.join(states)}, but the backup is {backup.status.state}")
    return backup


def _run(ctx: Context, step: Callable[[], None]) -> Simple:
    try:
        step()
    except OSError as error:
        raise ReplyError(f"ERR {ctx.command.word.upper()} failed: {error}") from None
    return OK


@_subcommand("BACKUP START")
def backup_start(ctx: Context) -> Simple:
    """Starts a backup in the empty directory backupdirname: a snapshot in the background, then all further writes."""
    return _run(ctx, _backup(ctx, "idle", "failed").start)


@_subcommand("BACKUP SEAL")
def backup_seal(ctx: Context) -> Simple:
    """Completes a backup whose snapshot is written. It holds the data as of this moment."""
    return _run(ctx, _backup(ctx, "incrementing").seal)


@_subcommand("BACKUP ABORT")
def backup_abort(ctx: Context) -> Simple:
    """Ends a backup that is not sealed, and deletes its files."""
    _backup(ctx, "pending", "snapshotting", "incrementing").fail("aborted by user")
    return OK


@_subcommand("BACKUP CLEANUP")
def backup_cleanup(ctx: Context) -> Simple:
    """Deletes the files of a sealed backup, so that another can start."""
    return _run(ctx, _backup(ctx, "sealed", "failed", "idle").clean_up)


@_subcommand("BACKUP STATUS", flags=Flags.ADMIN | Flags.STALE)
def backup_status(ctx: Context) -> dict[bytes, bytes | int]:
    """Returns the state of the backup, why it failed, and when it started and ended."""
    status = _backup(ctx).status
    return {
        b"state": status.state.encode(),
        b"error": to_bytes(status.error),
        b"start_time": status.start_time,
        b"end_time": status.end_time,
    }


@_subcommand("BACKUP LIST", flags=Flags.ADMIN | Flags.STALE)
def backup_list(ctx: Context) -> list[bytes]:
    """Returns the absolute paths of the backup's files that are final and can be copied."""
    return [to_bytes(path) for path in _backup(ctx).status.files]
