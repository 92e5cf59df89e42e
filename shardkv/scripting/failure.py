"""The error of a failed script."""

from ..errors import ReplyError


class ScriptError(ReplyError):
    """A script has failed. ``counted``: INFO errorstats already includes the error."""

    __slots__ = ("counted",)

    def __init__(self, text: str, *, counted: bool = False) -> None:
        super().__init__(text)
        self.counted = counted
