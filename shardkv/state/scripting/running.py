"""The state of a running script or function."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar, TypeAlias

from ...scripting.functions import Library
from ...scripting.shebang import ScriptFlags
from ..session import Session

#: The words and the encoded reply of each call that a script has made.
Journal: TypeAlias = list[tuple[list[bytes], bytes]]


@dataclass(slots=True, eq=False)
class Running:
    """One call of a script. ``lane/scripts.pyx`` sets the fields in this order."""

    name: str  #: the SHA-1, or the function's name
    words: list[bytes]  #: the request
    session: Session
    started: float  #: seconds of the stopwatch
    flags: ScriptFlags
    read_only: bool  #: a command such as EVAL_RO, or the flag no-writes
    free: bool = False  #: its commands need only the minimal checks
    direct: bool = False  #: the lane may answer its commands
    wrote: bool = False
    slot: int | None = None  #: of its keys, in a cluster
    starved: bool = False  #: it started out of memory, without the flag allow-oom
    killed: bool = False
    library: Library | None = None  #: the one being loaded
    patient: bool = False  #: loading has no time limit
    journal: Journal | None = None  #: of a settled script, for the transaction that takes over if it strays
    strayed: bool = False  #: it has been stopped for that

    is_function: ClassVar[bool] = False


class RunningFunction(Running):
    """One call of a function, or the loading of a library."""

    __slots__ = ()
    is_function = True
