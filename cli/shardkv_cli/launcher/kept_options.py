"""The node options that ``launch`` or ``up`` was last given for a folder. They stay until a later run gives others."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from shardkv.config import Config, ConfigFault, Line, cmdline, fault_line

from ..exits import Failure
from .node_files import LAUNCH_CONF, had_password, last_file_and_port, last_options


def _by_name(lines: Iterable[Line]) -> dict[str, list[str]]:
    """The command-line words of each option, which may be given several times and by any of its names. Each user and
    each renamed command counts as an option, so that a new one takes away no other's protection."""
    found: dict[str, list[str]] = {}
    for name, *values in (line.words for line in lines):
        option = Config.names.get(name.lower())
        key = name.lower() if option is None else option.name
        if values and option in (Config.user, Config.rename_command):
            key += f" {values[0] if option is Config.user else values[0].upper()}"
        found.setdefault(key, []).extend([f"--{name}", *values])
    return found


def _shown(name: str, words: Sequence[str]) -> str:
    option = Config.names.get(name.partition(" ")[0])
    is_secret = option is not None and (option.sensitive or option is Config.rename_command)
    return f"--{name} ..." if is_secret else shlex.join(words)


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


def require_password_kept(folder: Path, given: frozenset[str], remedy: str) -> None:
    """Raise Failure if the last run had a password, and the options with these names have none."""
    with _reading(folder):
        if "requirepass" not in given and had_password(folder):
            raise Failure(
                f"the nodes in {folder} last ran with a password, and would now have none: {remedy}. To drop the "
                "password, give --requirepass ''"
            )


def merged(folder: Path, given: Sequence[str]) -> tuple[list[str], list[str]]:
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
    return [word for words in options.values() for word in words], remarks
