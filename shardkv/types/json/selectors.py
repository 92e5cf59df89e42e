"""The parts of a compiled path, and the search for its matches."""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence

from . import access, programs
from .budget import Budget
from .nodes import ARRAY, CONTAINERS, Key, Location, Node, size_of
from .programs import Instruction, Program
from .terms import Term

type Match = tuple[Location, Node]
#: Matches in order, with None wherever the search may pause.
type Matches = Iterable[Match | None]


class Search(Budget):
    """One evaluation of a path."""

    __slots__ = ("constants", "root")

    def __init__(self, root: Node, *, limited: bool) -> None:
        super().__init__(size_of(root) if limited else None)
        self.root = root
        self.constants: dict[Query, Term] = {}  #: results of the queries in filters that start at the root


class Selector(ABC):
    """One step of a path."""

    __slots__ = ()

    @abstractmethod
    def select(self, location: Location, node: Node, search: Search) -> Matches:
        """What this step leads to from one value."""

    @abstractmethod
    def instruction(self) -> Instruction | None:
        """This step for the compiled matcher, if that supports it."""


class Keys(Selector):
    """``.name``, ``['a','b']`` or ``[0,2]``."""

    __slots__ = ("keys",)

    def __init__(self, keys: Sequence[Key]) -> None:
        self.keys = keys

    def instruction(self) -> Instruction | None:
        return programs.KEYS, tuple(self.keys)

    def select(self, location: Location, node: Node, search: Search) -> Matches:
        for key in self.keys:
            child = access.find(node, (key,))
            if child is not None:
                if isinstance(key, int) and key < 0:
                    key = max(0, key + access.length(node))
                yield (*location, key), child
            elif search.spend():
                yield None


class Wildcard(Selector):
    """``*``."""

    __slots__ = ()

    def instruction(self) -> Instruction | None:
        return (programs.WILDCARD,)

    def select(self, location: Location, node: Node, search: Search) -> Matches:
        return (((*location, key), child) for key, child in access.children(node))


class Slice(Selector):
    """``[start:stop:step]``."""

    __slots__ = ("_bounds",)

    def __init__(self, bounds: slice) -> None:
        self._bounds = bounds

    def instruction(self) -> Instruction | None:
        return programs.SLICE, self._bounds

    def select(self, location: Location, node: Node, search: Search) -> Matches:
        if node[0] != ARRAY:
            return ()
        return Keys(range(access.length(node))[self._bounds]).select(location, node, search)


class Descendants(Selector):
    """``..``: a value and all below it, except those in which the following selector cannot match."""

    __slots__ = ("_needle", "_scalars")

    def __init__(self, following: Selector) -> None:
        key = only_key(following)
        self._needle = key + b":" if isinstance(key, bytes) else b""
        self._scalars = not isinstance(following, Keys | Wildcard | Slice)

    def instruction(self) -> Instruction | None:
        return (programs.DESCENDANTS,)

    def select(self, location: Location, node: Node, search: Search) -> Matches:
        yield location, node
        stack = [(location, iter(access.children(node)))]
        while stack:
            above, members = stack[-1]
            for key, child in members:
                if search.spend():
                    yield None
                if child[0] in CONTAINERS and (not isinstance(child, bytes) or self._needle in child):
                    yield (*above, key), child
                    stack.append(((*above, key), iter(access.children(child))))
                    break
                if self._scalars:
                    yield (*above, key), child
            else:
                stack.pop()


def only_key(selector: Selector) -> Key | None:
    """The name or index of a selector that has just one."""
    return selector.keys[0] if isinstance(selector, Keys) and len(selector.keys) == 1 else None


class Query:
    """Selectors that are applied one after the other."""

    __slots__ = ("_selectors", "location")

    def __init__(self, selectors: Sequence[Selector]) -> None:
        self._selectors = selectors
        keys = tuple(key for key in map(only_key, selectors) if key is not None)
        #: Where the only possible match is; None if there can be several.
        self.location: Location | None = keys if len(keys) == len(selectors) else None

    def split_names(self) -> tuple[Query, tuple[bytes, ...]]:
        """The query without the single names at its end, and those names."""
        selectors, names = list(self._selectors), []
        while selectors and isinstance(key := only_key(selectors[-1]), bytes):
            selectors.pop()
            names.append(key)
        if selectors and isinstance(selectors[-1], Descendants):  # It would skip the objects that lack the name.
            selectors[-1] = Descendants(Wildcard())
        return Query(selectors), tuple(reversed(names))

    def compiled(self) -> tuple[Location, Program] | None:
        """The location below which all matches lie, and the program that finds them from there."""
        start = []
        for key in map(only_key, self._selectors):
            if key is None:
                break
            start.append(key)
        program = programs.all_of([selector.instruction() for selector in self._selectors[len(start) :]])
        return None if program is None else (tuple(start), program)

    def walk(self, start: Node, search: Search) -> Matches:
        """The matches below a value, depth first."""
        selectors = self._selectors
        stack: list[Iterator[Match | None]] = [iter([((), start)])]
        while stack:
            for match in stack[-1]:
                if match is None or search.spend():
                    yield None
                if match is None:
                    continue
                if len(stack) > len(selectors):
                    yield match
                else:
                    stack.append(iter(selectors[len(stack) - 1].select(*match, search)))
                    break
            else:
                stack.pop()
