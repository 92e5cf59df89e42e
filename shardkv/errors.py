"""Error replies: a code and a message.

A ``ReplyError`` reports a client's mistake or the node's state. A failed ``assert`` is a bug. An ``OSError`` is handled
by the node package. The texts match Redis's exactly, because programs depend on them.
"""

from typing import Final, Self

from .utf8 import to_text

#: What a module's code or a bug may raise without ending the node.
FAULTS: Final = (Exception, SystemExit)


class ReplyError(Exception):
    """An error reply. ``text`` starts with its code (``ERR``, ``WRONGTYPE`` ...) and has no leading dash."""

    __slots__ = ("text",)

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.text = text

    @property
    def code(self) -> str:
        """The first word, by which INFO errorstats counts it."""
        return self.text.split(" ", 1)[0]

    def as_reply(self) -> Self:
        """Drop the traceback and the errors that led to this one. Their frames would form a reference cycle with a
        frame that keeps the error in a variable."""
        self.__context__ = self.__cause__ = None
        return self.with_traceback(None)


class WrongType(ReplyError):
    """The key holds another type of value than the command works on."""

    def __init__(self) -> None:
        super().__init__("WRONGTYPE Operation against a key holding the wrong kind of value")


class Loading(ReplyError):
    """The dataset is still loading."""

    def __init__(self) -> None:
        super().__init__("LOADING Redis is loading the dataset in memory")


class OutOfMemory(ReplyError):
    """The request needs memory beyond ``maxmemory``."""

    def __init__(self) -> None:
        super().__init__("OOM command not allowed when used memory > 'maxmemory'.")


class SyntaxFault(ReplyError):
    """The options of a command do not fit its grammar."""

    def __init__(self) -> None:
        super().__init__("ERR syntax error")


class NotAnInteger(ReplyError):
    """An argument is not a 64-bit signed integer."""

    def __init__(self) -> None:
        super().__init__("ERR value is not an integer or out of range")


class NotAFloat(ReplyError):
    """An argument is not a float."""

    def __init__(self) -> None:
        super().__init__("ERR value is not a valid float")


class OutOfRange(ReplyError):
    """A count or index is outside what the command takes."""

    def __init__(self, text: str = "ERR value is out of range") -> None:
        super().__init__(text)


class WrongSubcommand(ReplyError):
    """A subcommand is unknown, or has arguments that it does not take. It is quoted as typed."""

    def __init__(self, container: str, subcommand: bytes) -> None:
        shown = to_text(subcommand[:128])
        super().__init__(f"ERR unknown subcommand or wrong number of arguments for '{shown}'. Try {container} HELP.")
