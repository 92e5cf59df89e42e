"""Carries out CONFIG REWRITE, so that the next start has the options and the users of the running node."""

import glob
import os
import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from shardkv.config import Config, ConfigFault, Line, conffile, rewrite
from shardkv.config.quoting import quote
from shardkv.config.texts import read_text
from shardkv.engine.modules.tables import users_of
from shardkv.errors import ReplyError
from shardkv.state.clients.access_control import Access
from shardkv.utf8 import to_bytes, to_text

from .acl_file import declared_users, user_line
from .durable_files import write_atomically
from .secret_file import PRIVATE, SECRETS


class ConfigFile:
    """The file that a node was started with. It must be made before the node changes its directory."""

    def __init__(self, path: Path, read_file: conffile.ReadFile) -> None:
        self.path = path
        self._read_file = read_file
        self._first_folder = ""
        with suppress(FileNotFoundError):  # The working directory may have been deleted.
            self._first_folder = str(Path.cwd())

    def rewrite(self, config: Config, access: Access) -> None:
        """Raises OSError and ReplyError; the file is unchanged then."""
        old = read_text(self.path.read_bytes()) if self.path.exists() else ""
        try:
            included = [line for line in self._lines(rewrite.rewrite(old, config)) if line.source != str(self.path)]
            extra = {"loadmodule": self._module_lines(config, included), "user": _user_lines(config, access, included)}
            extra |= {option.name: [] for option in SECRETS if config.cluster_auth_secret_file}
            extra |= {"cluster-replicas": [], "cluster-host-change": []}  # The cluster stores these for shardkv-admin.
            text = rewrite.rewrite(old, config, extra=extra)
            if overridden := rewrite.differences(config, self._lines(text), included):
                text = rewrite.rewrite(old, config, extra=extra, last=overridden)
            type(config)().load(self._lines(text))
        except ConfigFault as fault:
            source = "" if fault.source == str(self.path) else f"{fault.source}, "
            raise _unusable(f"{source}line {fault.line_number}: {fault.reason}") from None
        if not config.unixsocket and not (config.bind and (config.port or config.tls_port)):
            raise _unusable("it would listen nowhere")
        write_atomically(self.path, to_bytes(text), self._mode(config, text))

    def _lines(self, text: str) -> list[Line]:
        return list(conffile.read(text, str(self.path), self._read_included))

    def _read_included(self, pattern: str) -> Sequence[tuple[str, str]]:
        return self._read_file(os.path.join(glob.escape(self._first_folder), pattern))

    def _module_lines(self, config: Config, included: Sequence[Line]) -> list[str]:
        named = [line.words[1] for line in included if line.words[0].lower() == "loadmodule" and line.words[1:]]
        loaded = {*named, *(os.path.normpath(os.path.join(self._first_folder, name)) for name in named)}
        return [f"loadmodule {quote(name)}" for name, *_ in config.loadmodule if name not in loaded]

    def _mode(self, config: Config, text: str) -> int:
        """Only its owner may read a file with a secret, or one that only the owner could read before."""
        has_secret = any(option.sensitive and not config.is_default(option) for option in config.options.values())
        if has_secret or re.search(r"^user .*#", text, re.MULTILINE) or not self.path.exists():
            return PRIVATE
        return self.path.stat().st_mode & 0o777


def _user_lines(config: Config, access: Access, included: Sequence[Line]) -> list[str]:
    """A user can be defined only once, so one of an included file cannot be overridden. Raises ReplyError."""
    if config.aclfile:
        return []
    roles = [Line("", 0, "", ("role", *words)) for words in config.role]
    declared = declared_users(config, [*roles, *(line for line in included if line.words[0].lower() == "user")])
    for name, user in declared.items():
        running = access.users.get(name)
        if running is None or running.line() != user.line():
            raise ReplyError(
                f"ERR Rewriting config file: an included file defines the user '{to_text(name)}' otherwise than this "
                "node has it. Make the two equal"
            )
    # A line for the default user would keep its present password in force when somebody edits ``requirepass``.
    implied = users_of(config).default.line() if config.requirepass else None
    return [user_line(user) for user in access.users if user.name not in declared and user.line() != implied]


def _unusable(reason: str) -> ReplyError:
    return ReplyError(f"ERR Rewriting config file: a node could not start from it: {reason}")
