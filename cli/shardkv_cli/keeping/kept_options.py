"""The node options that ``up`` was last given for a folder. They stay in force until a later run gives others."""

from __future__ import annotations

import shlex
import shutil
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from shardkv_node.disk.durable_files import TempFile

from shardkv.config import Config

from ..exits import Failure
from ..launcher.node_files import LAUNCH_CONF, NODE_CONF
from ..launcher.secret import write_private

OPTIONS_FILE: Final = "node-options"
_FILE_NAMES: Final = ("dbfilename", "appendfilename", "appenddirname")


def _by_name(words: Sequence[str]) -> dict[str, list[str]]:
    """All words of each option, which may be given several times and by any of its names."""
    found: dict[str, list[str]] = {}
    name = ""
    for place, word in enumerate(words):
        is_value = place and words[place - 1].lower() == f"--{name}" != "--save"  # as on a node's command line
        if word.startswith("--") and not is_value:
            name = word[2:].partition(" ")[0].lower()
        option = Config.names.get(name)
        found.setdefault(name if option is None else option.name, []).append(word)
    return found


def _shown(name: str, words: Sequence[str]) -> str:
    option = Config.names.get(name)
    return f"--{name} ..." if option is not None and option.sensitive else shlex.join(words)


def merged(folder: Path, given: Sequence[str], *, password: bool) -> tuple[list[str], list[str]]:
    """The options to use, and what to tell the user about them. Raises Failure."""
    file, new, remarks = folder / OPTIONS_FILE, _by_name(given), []
    if "" in new:
        return list(given), []  # it is refused later
    try:
        old = _by_name(shlex.split(file.read_text(errors="surrogateescape"), comments=True))
    except (FileNotFoundError, NotADirectoryError, PermissionError):  # the start reports an unusable folder
        old = {}
    except (OSError, ValueError) as error:
        raise Failure(f"{file}: {getattr(error, 'strerror', None) or error}") from None
    if kept := [_shown(name, words) for name, words in old.items() if name not in new]:
        remarks.append(f"Options kept from the last run ({file}): {' '.join(kept)}")
    for name in [name for name in new if old.get(name, new[name]) != new[name]]:
        remarks.append(f"{_shown(name, new[name])} replaces {_shown(name, old[name])} of the last run")
    options = old | new
    with suppress(OSError):
        if "appendonly" not in options and (logs := list(folder.glob("*/appendonlydir/*.aof"))):
            if _last_change(logs) >= _last_change(list(folder.glob("*/*.rdb"))):
                options["appendonly"] = ["--appendonly", "yes"]
                remarks.append("The nodes' AOFs are newer than their snapshots, so --appendonly yes is added")
            else:
                remarks.append(
                    "The nodes' AOFs are older than their snapshots, and are ignored without --appendonly yes"
                )
        launched = list(folder.glob(f"*/{LAUNCH_CONF}")) or folder.glob(f"*/{NODE_CONF}")
        had_password = any(b"\nrequirepass " in path.read_bytes() for path in launched)
        if had_password and not password and "requirepass" not in options:
            remarks.append("The last run had a password, and this one has none: give --password or REDISCLI_AUTH")
    return [word for words in options.values() for word in words], remarks


def begin_aofs(homes: Sequence[Path], options: Sequence[str]) -> None:
    """With ``--appendonly yes`` a node ignores its snapshot, so make that its AOF if it has none. Raises Failure.

    A node takes a single file with a snapshot's contents for an AOF of Redis 6, and converts it.
    """
    given = {name: words[-1] for name, words in _by_name(options).items()}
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


def keep(folder: Path, options: Sequence[str]) -> None:
    """Raises Failure."""
    lines = ["# Given to every node by shardkv-admin up.", *map(shlex.join, _by_name(options).values())]
    try:
        write_private(folder / OPTIONS_FILE, "".join(f"{line}\n" for line in lines))
    except OSError as error:
        raise Failure(f"{folder / OPTIONS_FILE}: {error.strerror}") from None
