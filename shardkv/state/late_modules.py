"""Modules that are slow to import, and that most standalone engines never need.

Each name here stands for a module, which is imported when one of its attributes is first used. That shortens the start
of an engine in a test's process. Importing one of these modules directly, in code that every engine loads, undoes it.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

#: The full names of all these modules.
NAMES: Final[list[str]] = []


class _LateModule:
    def __init__(self, name: str) -> None:
        self._name = f"shardkv.{name}"
        NAMES.append(self._name)

    def __getattr__(self, attribute: str) -> Any:
        if attribute.startswith("_"):  # tools such as pyfakefs inspect all globals
            raise AttributeError(attribute)
        value = vars(self)[attribute] = getattr(import_module(self._name), attribute)
        return value


if TYPE_CHECKING:
    from ..cluster import orders
    from ..cluster.admin import describe
    from ..cluster.clients import front
    from ..cluster.quorum import agreement as quorum_agreement
    from ..cluster.quorum import replies as quorum_replies
else:
    describe = _LateModule("cluster.admin.describe")
    front = _LateModule("cluster.clients.front")
    orders = _LateModule("cluster.orders")
    quorum_agreement = _LateModule("cluster.quorum.agreement")
    quorum_replies = _LateModule("cluster.quorum.replies")

__all__ = ["NAMES", "describe", "front", "orders", "quorum_agreement", "quorum_replies"]
