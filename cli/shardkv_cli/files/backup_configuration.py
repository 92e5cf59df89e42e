"""The file of a backup that has the cluster's options and users. It is private, because it has password hashes."""

import hashlib
import json
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from ..exits import Failure
from .backup_manifest import CONFIGURATION, LAYOUT, NEW_LAYOUT, PART, configuration_checksum, manifest_in

FORMAT: Final = 1


class Unreadable(Failure):
    """The file belongs to another user of this host, so nothing is known about it."""


@dataclass(frozen=True, slots=True)
class SavedConfiguration:
    """The values of the options, and the rules of the users as ACL LIST shows them."""

    options: dict[str, str]
    users: dict[str, str]
    deleted_users: list[str]

    def __bool__(self) -> bool:
        return bool(self.options or self.users or self.deleted_users)

    def __str__(self) -> str:
        deleted = f", {len(self.deleted_users)} deleted user(s)" * bool(self.deleted_users)
        return f"{len(self.options)} option(s), {len(self.users)} user(s){deleted}"

    def packed(self) -> bytes:
        """The content of the file."""
        return json.dumps({"format": FORMAT, **asdict(self)}, indent=2).encode() + b"\n"


def read_configuration(folder: Path) -> SavedConfiguration | None:
    """What the backup in a folder has, or None if its manifest lists no such file. Raises Failure."""
    if (checksum := configuration_checksum(folder)) is None:
        return None
    is_renaming = manifest_in(folder).name == NEW_LAYOUT and (folder / (CONFIGURATION + PART)).exists()
    try:
        packed = (folder / (CONFIGURATION + PART * is_renaming)).read_bytes()
    except FileNotFoundError:
        raise Failure(f"{CONFIGURATION} is missing") from None
    except PermissionError:
        raise Unreadable(f"only its owner may read {CONFIGURATION}") from None
    except OSError as error:
        raise Failure(f"{CONFIGURATION}: {error.strerror}") from None
    if hashlib.sha256(packed).hexdigest() != checksum:
        raise Failure(f"{CONFIGURATION} does not have the checksum that {LAYOUT} lists")
    try:
        document = json.loads(packed)
        if document["format"] != FORMAT:
            raise ValueError
        return SavedConfiguration(dict(document["options"]), dict(document["users"]), list(document["deleted_users"]))
    except ValueError, TypeError, KeyError:
        raise Failure(f"{CONFIGURATION} is not of format {FORMAT}") from None
