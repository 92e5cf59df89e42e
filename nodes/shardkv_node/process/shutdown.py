"""The request to stop the node."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Shutdown:
    """How the node is to stop. ``save``: a last snapshot; None: if there are save points. ``force``: ignore errors."""

    save: bool | None
    force: bool
