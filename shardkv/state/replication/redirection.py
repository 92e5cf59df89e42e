"""A replica that stands alone sends clients that know what to make of it (CLIENT CAPA redirect) to its primary."""

from __future__ import annotations

from typing import TypeAlias

from ...declaration.flags import Flags
from ...declaration.spec import Command
from ...errors import ReplyError
from ..session import Session

Endpoint: TypeAlias = tuple[str, int]


def belongs_to_primary(session: Session, command: Command) -> bool:
    """Whether a request of such a client is for the primary: one that writes, and one that reads unless it has said
    READONLY. EXEC is if any is that it would run; scripts say for themselves what they may not do here."""
    if command.name == "exec":
        return any(belongs_to_primary(session, queued) for queued, _ in session.queue or ())
    return command.is_write or (not session.readonly and bool(command.flags & Flags.READONLY))


def redirection(primary: Endpoint) -> ReplyError:
    """The answer."""
    host, port = primary
    return ReplyError(f"REDIRECT {host}:{port}")
