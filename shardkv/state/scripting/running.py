"""The state of a running script or function."""

from dataclasses import dataclass
from typing import ClassVar

from ...extensions import SharedField
from ...scripting.functions import Library
from ...scripting.shebang import ScriptFlags
from ..session import Session

#: The words and the encoded reply of each call that a script has made.
type Journal = list[tuple[list[bytes], bytes]]


@dataclass(slots=True, eq=False)
class Running:
    """One call of a script."""

    name: SharedField[str]  #: the SHA-1, or the function's name
    words: SharedField[list[bytes]]  #: the request
    session: SharedField[Session]
    started: SharedField[float]  #: seconds of the stopwatch
    flags: SharedField[ScriptFlags]
    read_only: SharedField[bool]  #: a command such as EVAL_RO, or the flag no-writes
    free: SharedField[bool] = False  #: its commands need only the minimal checks
    direct: SharedField[bool] = False  #: the fast path may answer its commands
    wrote: SharedField[bool] = False
    slot: SharedField[int | None] = None  #: of its keys, in a cluster
    starved: SharedField[bool] = False  #: it started out of memory, without the flag allow-oom
    killed: SharedField[bool] = False
    library: SharedField[Library | None] = None  #: the one being loaded
    no_time_limit: SharedField[bool] = False  #: for loading the library
    #: The calls and replies of a script that is expected to keep to one slot, in case a transaction must take over.
    journal: SharedField[Journal | None] = None
    needs_transaction: SharedField[bool] = False  #: the script was stopped, so that a transaction can take over

    is_function: ClassVar[bool] = False

    @property
    def may_become_transaction(self) -> bool:
        """Whether a transaction across shards can take the script over."""
        return self.journal is not None


class RunningFunction(Running):
    """One call of a function, or the loading of a library."""

    __slots__ = ()
    is_function = True
