"""The node options that ``launch`` or ``up`` was last given for a folder. They stay until a later run gives others."""

from __future__ import annotations

import shlex
import shutil
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from shardkv_node.disk.durable_files import TempFile

from shardkv.config import Config, ConfigFault, Line, cmdline, fault_line

from ..exits import Failure
from .node_files import LAUNCH_CONF, had_password, last_file_and_port, last_options
from .plan import read_options

_FILE_NAMES: Final = ("dbfilename", "appendfilename", "appenddirname")


def _by_name(lines: Iterable[Line]) -> dict[str, list[str]]:
    """The command-line words of each option, which may be given several times and by any of its names."""
    found: dict[str, list[str]] = {}
    for name, *values in (line.words for line in lines):
        option = Config.names.get(name.lower())
        found.setdefault(name.lower() if option is None else option.name, []).extend([f"--{name}", *values])
    return found


def _shown(name: str, words: Sequence[str]) -> str:
    option = Config.names.get(name)
    return f"--{name} ..." if option is not None and option.sensitive else shlex.join(words)


@contextmanager
def _reading(folder: Path) -> Iterator[None]:
    """Turn the errors of reading a folder's options into a Failure."""
    try:
        with suppress(NotADirectoryError):  # the start reports an unusable folder
            yield
    except ConfigFault as fault:
        raise Failure(fault_line(fault)) from None
    except (OSError, ValueError) as error:
        raise Failure(f"the options in {folder} cannot be read: {getattr(error, 'strerror', None) or error}") from None


def kept_file_and_port(folder: Path) -> tuple[Path | None, int | None]:
    """The configuration file and the --port of the last launch, as far as it had them. Raises Failure."""
    kept: tuple[Path | None, int | None] = None, None
    with _reading(folder):
        kept = last_file_and_port(folder)
    return kept


def require_password_kept(folder: Path, given: frozenset[str]) -> None:
    """Raise Failure if the last run had a password, and the options with these names have none."""
    with _reading(folder):
        if "requirepass" not in given and had_password(folder):
            raise Failure(
                f"the nodes in {folder} last ran with a password, and would now have none: set requirepass, or start "
                "them with shardkv-admin up. To drop the password, give --requirepass ''"
            )


def merged(
    folder: Path, given: Sequence[str], *, password: bool, config_file: Path | None = None
) -> tuple[list[str], list[str]]:
    """The options to use, and what to tell the user about them. Raises Failure."""
    if given and not given[0].startswith("--"):
        return list(given), []  # it is refused later
    file, remarks, old = folder / LAUNCH_CONF, [], {}
    with _reading(folder):
        new = _by_name(cmdline.parse(given).lines)
        old = _by_name(last_options(folder))
    if kept := [_shown(name, words) for name, words in old.items() if name not in new]:
        remarks.append(f"Options kept from the last run ({file}): {' '.join(kept)}")
    for name in [name for name in new if old.get(name, new[name]) != new[name]]:
        remarks.append(f"{_shown(name, new[name])} replaces {_shown(name, old[name])} of the last run")
    options = old | new
    with suppress(OSError, ValueError):  # the plan reports a file that cannot be read
        _, names = read_options(config_file, [word for words in options.values() for word in words])
        if "appendonly" not in names and (logs := list(folder.glob("*/appendonlydir/*.aof"))):
            if _last_change(logs) >= _last_change(list(folder.glob("*/*.rdb"))):
                options["appendonly"] = ["--appendonly", "yes"]
                remarks.append("The nodes' AOFs are newer than their snapshots, so --appendonly yes is added")
            else:
                remarks.append(
                    "The nodes' AOFs are older than their snapshots, and are ignored without --appendonly yes"
                )
        if not password and "requirepass" not in names and had_password(folder):
            remarks.append("The last run had a password, and this one has none: give --password or REDISCLI_AUTH")
    return [word for words in options.values() for word in words], remarks


def begin_aofs(homes: Sequence[Path], options: Sequence[str]) -> None:
    """With ``--appendonly yes`` a node ignores its snapshot, so make that its AOF if it has none. Raises Failure.

    A node takes a single file with a snapshot's contents for an AOF of Redis 6, and converts it.
    """
    given = {name: words[-1] for name, words in _by_name(cmdline.parse(options).lines).items()}
    if given.get("appendonly", "").lower() != "yes":
        return
    snapshot, aof, folder = (given.get(name, Config.names[name].default) for name in _FILE_NAMES)
    for home in homes:
        if (home / snapshot).exists() and not (home / aof).exists() and not any((home / folder).glob("*.manifest")):
            try:
                mode = (home / snapshot).stat().st_mode & 0o777
                with (home / snapshot).open("rb") as source, TempFile(home / f"{aof}.new", mode) as copy:
                    shutil.copyfileobj(source, copy)
                    copy.sync()
                    copy.replace(home / aof)
            except OSError as error:
                raise Failure(f"{home / aof}: {error.strerror}") from None


def _last_change(paths: Sequence[Path]) -> float:
    return max((path.stat().st_mtime for path in paths), default=0.0)
