"""The state of a running script or function."""

from __future__ import annotations

from ...scripting.functions import Library
from ...scripting.shebang import ScriptFlags
from ..session import Session


class Running:
    """A running script. One is created per call, so rarely set fields are class attributes."""

    free = False  #: its commands need only the minimal checks
    direct = False  #: the lane may answer its commands
    wrote = False
    slot: int | None = None  #: of its keys, in a cluster
    starved = False  #: it started out of memory, without ``allow-oom``
    killed = False
    library: Library | None = None  #: the library being loaded
    patient = False  #: loading has no time limit

    def __init__(
        self, name: str, words: list[bytes], session: Session, started: float, flags: ScriptFlags, read_only: bool
    ) -> None:
        self.name = name  #: the sha, or the function
        self.words = words  #: the request that runs it
        self.session = session
        self.started = started  #: seconds of the stopwatch
        self.flags = flags
        self.read_only = read_only  #: an _RO command, or the flag no-writes

    is_function = False


class RunningFunction(Running):
    """A running function, or a library being loaded."""

    is_function = True
