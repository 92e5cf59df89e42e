"""Lets an HTTP request see what its user could ask for with the equivalent command."""

import h11

from shardkv.commands import TABLE
from shardkv.config import Config
from shardkv.engine.engine import Engine

from .http import UNAUTHORIZED, Answer, credentials, refusal


def denial(engine: Engine, request: h11.Request, *commands: str) -> Answer | None:
    """The answer for a request whose user may not run all of these commands, such as ``cluster|nodes``."""
    access = engine.clients.access
    user = access.user_of(login := credentials(request))
    if user is None:
        return UNAUTHORIZED
    for command in commands:
        words = command.upper().split("|")
        if not access.admits(user, TABLE[command], [word.encode() for word in words]):
            if login is None and command == "info":  # A browser asks for a login only after this answer.
                return UNAUTHORIZED
            return refusal(403, f"This user may not run {' '.join(words)}. It needs the ACL rule +{command}.")
    return None


def slow_log_denial(config: Config, *, has_tls: bool) -> Answer | None:
    """The slow log has keys and values, so it gets the protections of SLOWLOG that the ACL does not know of."""
    if any(name.lower() == "slowlog" for name, _ in config.rename_command):
        return refusal(403, "The slow log is not shown, because SLOWLOG is renamed.")
    if config.tls_port and not config.port and config.tls_auth_clients == "yes" and not has_tls:
        return refusal(403, "Clients need a certificate here, so the slow log is shown only over HTTPS.")
    return None
