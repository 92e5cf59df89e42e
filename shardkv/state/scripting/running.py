"""The state of a running script or function."""

from __future__ import annotations

from ...scripting.functions import Library
from ...scripting.shebang import ScriptFlags
from ..session import Session


class Running:
    """The script that is running now. There is one for each call, so what is rarely said is said on the class."""

    free = False  #: no check could object to anything it calls
    direct = False  #: nor to what the compiled data plane answers
    wrote = False
    slot: int | None = None  #: of its keys, in a cluster
    starved = False  #: memory was out when it began, and it did not say that it would take more all the same
    killed = False
    library: Library | None = None  #: that it is loading
    patient = False  #: however long that takes

    def __init__(
        self, name: str, words: list[bytes], session: Session, started: float, flags: ScriptFlags, read_only: bool
    ) -> None:
        self.name = name  #: the sha, or the function
        self.words = words  #: the request that runs it
        self.session = session
        self.started = started  #: seconds of the stopwatch
        self.flags = flags
        self.read_only = read_only  #: EVAL_RO and its like, or the flag no-writes

    is_function = False


class RunningFunction(Running):
    """The same for a function, or for the library that is loading."""

    is_function = True
