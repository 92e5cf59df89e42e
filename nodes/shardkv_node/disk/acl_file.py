"""Loads users at startup, from either ``user`` lines or the ACL file, and reads and writes that file."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from shardkv.acl.rules import RuleFault
from shardkv.acl.user import User
from shardkv.acl.users import FileFault
from shardkv.config import Config, ConfigFault, Line
from shardkv.config.quoting import quote_if_needed
from shardkv.config.texts import encoding_warning, read_text
from shardkv.engine.modules.tables import users_of
from shardkv.state.clients.access_control import Access
from shardkv.utf8 import to_bytes

from .durable_files import write_atomically
from .secret_file import PRIVATE

_BOTH: Final = (
    "Configuring Redis with users defined in redis.conf and at the same setting an ACL file path is invalid. This "
    "setup is very likely to lead to configuration errors and security holes, please define either an ACL file or "
    "declare users directly in your redis.conf, but not both."
)


class UsersFault(Exception):
    """The users cannot be loaded; ``str()`` is one line for the log."""


def declared_users(config: Config, lines: Sequence[Line]) -> dict[bytes, User]:
    """The users that these lines define. Raises ConfigFault for the first invalid ``role`` or ``user`` line."""
    users = users_of(config)
    found: dict[bytes, User] = {}
    roles = users.new_roles()
    for line in lines:
        if line.words[0].lower() == "role":
            try:
                roles.declare(*map(to_bytes, line.words[1:]))
            except RuleFault as fault:
                raise ConfigFault(line.source, line.number, line.text, fault.reason) from fault
    for line in lines:
        if line.words[0].lower() == "user":
            try:
                users.declare(line.words[1:], found, roles)
            except RuleFault as fault:
                name = line.words[1]
                reason = f"Error in user declaration '{name}': {fault.reason}"
                raise ConfigFault(line.source, line.number, line.text, reason) from fault
    return found


def load_users(access: Access, config: Config, log: Callable[[str, str], None]) -> None:
    """Load the users of the ACL file, if there is one. Raises UsersFault."""
    if config.aclfile:
        if config.user:
            raise UsersFault(_BOTH)
        try:
            text = read_file(config.aclfile)
            access.replace(access.users.read(text, config.aclfile))
            for number, line in enumerate(text.split("\n"), start=1):
                if remark := encoding_warning(config.aclfile, number, line):
                    log("warning", remark)
        except OSError as fault:
            reason = f"Error loading ACLs, opening file '{config.aclfile}': {fault.strerror}"
            raise UsersFault(f"Aborting Redis startup because of ACL errors: {reason}") from fault
        except FileFault as fault:
            raise UsersFault(f"Aborting Redis startup because of ACL errors: {fault}") from fault
    for user in access.users:
        if not user.enabled:
            shown = user.name.decode("utf-8", "backslashreplace")
            log(
                "notice",
                f"The user '{shown}' is disabled (there is no 'on' modifier in the user description). "
                "Make sure this is not a configuration error.",
            )


def user_line(user: User) -> str:
    """A user's line in a configuration file."""
    return " ".join(map(quote_if_needed, user.line().split(" ")))


def read_file(path: str) -> str:
    """The text of an ACL file. Raises OSError."""
    return read_text(Path(path).read_bytes())


def write_file(path: str, text: str) -> None:
    """Replace an ACL file. Raises OSError."""
    write_atomically(Path(path), to_bytes(text), PRIVATE)
