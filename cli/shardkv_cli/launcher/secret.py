"""The secret that the nodes of one launcher share: made once, readable by its owner only, never on a command line."""

import os
import secrets
import stat
from pathlib import Path

from shardkv_node.disk.secret_file import PRIVATE, parse_secrets

from shardkv.utf8 import to_text

from ..config_files import SECRET_FILE
from ..exits import Failure

SECRET_BYTES = 32


def cluster_secret(folder: Path) -> str:
    """The secret of ``folder``, made if there is none. Raises Failure if another user could have read it."""
    path = folder / SECRET_FILE
    try:
        handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, PRIVATE)
    except FileExistsError:
        return read_secret(path)
    except OSError as error:
        raise Failure(f"{path} cannot be created: {error.strerror}") from None
    made = secrets.token_hex(SECRET_BYTES)
    with os.fdopen(handle, "w") as file:
        file.write(made + "\n")
        file.flush()
        os.fsync(handle)
    return made


def read_secret(path: Path) -> str:
    """An existing secret; raises Failure unless it is in a file that only this user can access."""
    try:
        handle = os.open(path, os.O_RDONLY | os.O_NOFOLLOW)
    except OSError as error:
        raise Failure(f"{path} cannot be read: {error.strerror}") from None
    with os.fdopen(handle, "rb") as file:
        facts = os.fstat(file.fileno())
        mode = stat.S_IMODE(facts.st_mode)
        if facts.st_uid != os.geteuid() or not stat.S_ISREG(facts.st_mode):
            raise Failure(f"{path} is not a file owned by you, as the cluster secret must be")
        if mode & 0o077:
            raise Failure(f"{path} has mode {mode:04o}, so others may have read the cluster secret; make it 0600")
        data = file.read()
    try:
        return to_text(parse_secrets(data)[0])
    except ValueError as error:
        raise Failure(f"{path}: {error}") from None
