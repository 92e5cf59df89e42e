"""Loaded scripts and functions, and what a request may do according to its command's or its script's flags."""

from ...declaration.flags import Flags
from ...declaration.spec import Command
from ...errors import ReplyError
from ...scripting.cache import ScriptCache
from ...scripting.functions import Registry
from ...scripting.shebang import ScriptFlags, script_flags
from ..session import Session


class ScriptStore:
    """For EXEC, each question is answered for the queued commands."""

    def __init__(self) -> None:
        self.cache = ScriptCache()
        self.registry = Registry()

    def writes(self, session: Session, command: Command, words: list[bytes]) -> bool:
        """Whether a request is declared as a write. A script without a shebang line is not."""
        if command.name == "exec":
            return any(self.writes(session, *queued) for queued in session.queue or ())
        if command.runs_script:
            return not self._declared(command, words) & (ScriptFlags.COMPATIBLE | ScriptFlags.NO_WRITES)
        return command.is_write

    def may_write(self, session: Session, command: Command, words: list[bytes]) -> bool:
        """Whether a request may propagate anything. A script may, unless it is declared ``no-writes``."""
        if command.name == "exec":
            return any(self.may_write(session, *queued) for queued in session.queue or ())
        if command.is_write or not command.flags & Flags.MAY_REPLICATE:
            return command.is_write
        return not command.runs_script or not self._declared(command, words) & ScriptFlags.NO_WRITES

    def takes_memory(self, session: Session, command: Command, words: list[bytes]) -> bool:
        """Whether a request is refused when the node is out of memory."""
        if command.name == "exec":
            return any(self.takes_memory(session, *queued) for queued in session.queue or ())
        if command.runs_script:
            return not self._declared(command, words) & (
                ScriptFlags.COMPATIBLE | ScriptFlags.NO_WRITES | ScriptFlags.ALLOW_OOM
            )
        return command.denies_oom

    def _declared(self, command: Command, words: list[bytes]) -> ScriptFlags:
        """The flags of a request's script or function; ``COMPATIBLE`` if it declares none."""
        if command.name.startswith("fcall"):
            function = self.registry.functions.get(words[1].lower())
            return ScriptFlags.COMPATIBLE if function is None else function.flags
        by_name = command.name.startswith("evalsha")
        script = self.cache.by_sha(words[1]) if by_name else self.cache.by_body(words[1])
        if script is not None:
            return script.flags
        try:
            return script_flags(b"" if by_name else words[1])[0]
        except ReplyError:
            return ScriptFlags.COMPATIBLE  # running it reports the invalid shebang line
