"""REDIRECT from a standalone replica to its primary, for clients that sent CLIENT CAPA redirect."""

from ...declaration.flags import Flags
from ...declaration.spec import Command
from ...errors import ReplyError
from ..session import Session

type Endpoint = tuple[str, int]


def belongs_to_primary(session: Session, command: Command) -> bool:
    """Whether a request is redirected: a write, or a read without READONLY. EXEC is if any queued command is. Scripts
    are checked by their own flags."""
    if command.name == "exec":
        return any(belongs_to_primary(session, queued) for queued, _ in session.queue or ())
    return command.is_write or (not session.readonly and bool(command.flags & Flags.READONLY))


def redirection(primary: Endpoint) -> ReplyError:
    """The REDIRECT error."""
    host, port = primary
    return ReplyError(f"REDIRECT {host}:{port}")
