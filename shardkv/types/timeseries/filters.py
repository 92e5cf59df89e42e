"""Filter expressions, which select series by their labels."""

from .arguments import refusal
from .series import Series

#: Series with their keys.
type Found = list[tuple[bytes, Series]]


def _values(text: bytes) -> list[bytes]:
    if not text.startswith(b"("):
        return [text]
    values = [] if text == b"()" else text[1:-1].split(b",")
    if not text.endswith(b")") or not all(values):
        raise refusal("failed parsing labels")
    return values


class Filter:
    """A conjunction of expressions. Raises ReplyError for a malformed one, or if none names a value to look for."""

    __slots__ = ("absent", "excluded", "present", "required")

    def __init__(self, expressions: list[bytes]) -> None:
        self.required: list[set[tuple[bytes, bytes]]] = []  #: ``a=1``, ``a=(1,2)``: one label out of each set
        self.excluded: set[tuple[bytes, bytes]] = set()  #: ``a!=1``, ``a!=(1,2)``
        self.present: set[bytes] = set()  #: ``a!=``
        self.absent: set[bytes] = set()  #: ``a=``
        for expression in expressions:
            self._add(expression)
        if not self.required:
            raise refusal("please provide at least one matcher")

    def _add(self, expression: bytes) -> None:
        name, _, text = expression.lstrip(b"=").partition(b"=")
        negated, name, text = name.endswith(b"!"), name.removesuffix(b"!"), text.lstrip(b"=")
        if b"=" not in expression or not name:
            raise refusal("failed parsing labels")
        if not text:
            (self.present if negated else self.absent).add(name)
        elif negated:
            self.excluded.update((name, value) for value in _values(text))
        else:
            self.required.append({(name, value) for value in _values(text)})

    def select(self, found: Found, *, have_required: bool) -> Found:
        """Those series that match. ``have_required``: all are known to have the required labels."""
        for choices in () if have_required else self.required:
            found = [entry for entry in found if not choices.isdisjoint(entry[1].labels)]
        if self.excluded:
            found = [entry for entry in found if self.excluded.isdisjoint(entry[1].labels)]
        if named := self.present | self.absent:
            found = [entry for entry in found if named.intersection(dict(entry[1].labels)) == self.present]
        return found if self.present.isdisjoint(self.absent) else []
