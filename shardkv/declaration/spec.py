"""The ``@command`` decorator. All metadata of a command is derived from its declaration and its function.

``TABLE`` maps the lower-case name of each core command (``get``, ``client|list``) to its ``Command``; an engine's
``CommandTable`` adds those of its modules. A container (``CLIENT``) is declared by ``container``.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Final

from ..errors import ReplyError
from ..extensions import SharedField
from ..observation.durations import Durations
from .docstrings import docstring_of
from .flags import SHOWN_FLAGS, AtIndex, Doc, Flags, KeyNum, KeySpec, KeyUse, Range
from .grammar import Arg, arity_of, key_specs_of, syntax_of
from .parsing import Body, check_options, make_caller
from .reach import UNROUTED, Reach, default_reach

#: Groups as COMMAND DOCS names them, with the ACL category that each implies.
GROUP_CATEGORY: Final[Mapping[str, str | None]] = {
    "string": "string",
    "list": "list",
    "set": "set",
    "sorted-set": "sortedset",
    "hash": "hash",
    "bitmap": "bitmap",
    "hyperloglog": "hyperloglog",
    "geo": "geo",
    "stream": "stream",
    "array": "array",
    "generic": "keyspace",
    "connection": "connection",
    "pubsub": "pubsub",
    "transactions": "transaction",
    "scripting": "scripting",
    "server": None,
    "cluster": None,
}

#: All ACL categories, in the order in which Redis lists them.
CATEGORIES: Final[tuple[str, ...]] = (
    "keyspace",
    "read",
    "write",
    "set",
    "sortedset",
    "list",
    "hash",
    "string",
    "array",
    "bitmap",
    "hyperloglog",
    "geo",
    "stream",
    "pubsub",
    "admin",
    "fast",
    "slow",
    "blocking",
    "dangerous",
    "connection",
    "transaction",
    "scripting",
)

#: Commands that run at once inside MULTI.
NOT_QUEUED: Final = frozenset({"exec", "discard", "multi", "watch", "quit", "reset"})


@dataclass(slots=True)
class CommandStats:
    """INFO commandstats of one command. ``microseconds`` is a float; the rendering rounds."""

    calls: SharedField[int] = 0
    microseconds: SharedField[float] = 0.0
    rejected: int = 0
    failed: SharedField[int] = 0
    durations: Durations = field(default_factory=Durations)


@dataclass(slots=True, eq=False)
class Command:
    """One command. It is shared by all engines of the process, which keep its counters themselves."""

    name: str
    body: Body
    grammar: tuple[Arg, ...]
    flags: Flags
    group: str
    since: str
    doc: str
    complexity: str
    arity: int
    keys: tuple[KeySpec, ...]
    categories: frozenset[str]
    tips: tuple[str, ...]
    history: tuple[tuple[str, str], ...]
    doc_flags: Doc
    replaced_by: str
    deprecated_since: str
    raw: bool
    find_keys: Callable[[list[bytes]], list[int]] | None
    parent: str | None
    reach: Reach
    subcommands: dict[bytes, Command] = field(default_factory=dict)
    module: str = ""  #: the name of the module that declares it
    internal: bool = False  #: for other nodes; COMMAND does not list it
    #: for an internal command: the names of the public ones whose work a request does
    stands_for: Callable[[list[bytes]], Sequence[str]] = lambda words: ()
    #: for a write that goes to all shards: the internal command that runs it on one, with the request as its arguments
    on_each_shard: bytes = b""
    routing_word: int = 0  #: without keys: the position that COMMAND gives to cluster clients that insist on one
    guard: Callable[[Body], Body] = lambda run: run  #: wraps a module's code so that its faults are contained
    # ---- derived once
    run: Body = field(init=False)  #: takes (ctx, words): the body, with whatever parsing the grammar asks for
    fewest: int = 0  #: minimum word count, including the name; unreachable for a container
    most: int = 1 << 62
    first: int = 0
    last: int = 0
    step: int = 0
    simple_range: bool = True
    is_write: bool = False
    denies_oom: bool = False
    asks: bool = False
    no_auth: bool = False
    runs_script: bool = False
    roams: SharedField[bool] = False  #: keys it expires are propagated one by one, not in a transaction
    routed: bool = False  #: in a cluster, it may belong to another node
    pinned: bool = False  #: its keys have to be served here: it is neither forwarded nor part of a transaction
    #: in MULTI no gate can object to queueing it, for a plain client on a node that skips checks
    queueable: bool = False

    def __post_init__(self) -> None:
        words = 1 if self.parent is None else 2
        self.run = self.body if self.raw else make_caller(self.body, self.grammar, words, self.arity)
        self.fewest = abs(self.arity)
        if self.arity > 0:
            self.most = self.arity
        self.is_write = Flags.WRITE in self.flags
        self.runs_script = Flags.SKIP_MONITOR in self.flags  # MONITOR shows it before its calls
        self.roams = Flags.ROAMING in self.flags
        self.denies_oom = Flags.DENYOOM in self.flags
        self.no_auth = Flags.NO_AUTH in self.flags
        self.asks = Flags.ASKING in self.flags
        self.queueable = not (self.name in NOT_QUEUED or Flags.NO_MULTI in self.flags or Flags.PROTECTED in self.flags)
        self.routed = bool(self.keys) or self.reach not in UNROUTED
        self.pinned = bool(self.keys) and self.reach in (Reach.OWN_KEYS, Reach.SUBSCRIPTION)
        self._derive_range()

    def _derive_range(self) -> None:
        """first/last/step as COMMAND INFO gives them, from the range specs; ``movablekeys`` where that is not all."""
        ranges = [spec for spec in self.keys if isinstance(spec.begin, AtIndex) and isinstance(spec.find, Range)]
        incomplete = any(KeyUse.INCOMPLETE in spec.use and KeyUse.VARIABLE_FLAGS not in spec.use for spec in self.keys)
        movable = incomplete or len(ranges) != len(self.keys) or self.find_keys is not None
        previous_end = 0
        for place, spec in enumerate(ranges):
            assert isinstance(spec.begin, AtIndex)
            assert isinstance(spec.find, Range)
            begin, found = spec.begin.index, spec.find
            end = found.last if found.last < 0 else begin + found.last
            if place == 0:
                self.first, self.last, self.step = begin, end, found.step
            elif self.last >= 0 and begin == previous_end + 1 and found.step == self.step:
                self.last = end
            else:
                movable = True
            previous_end = end
        if movable and self.keys:
            self.simple_range = False
            self.flags |= Flags.MOVABLEKEYS

    @property
    def word(self) -> str:
        """The name as a user types it: ``client list``."""
        return self.name.replace("|", " ")

    @property
    def uses_data(self) -> bool:
        """Whether it names keys, or reads the keyspace without naming one."""
        return bool(self.keys) or Flags.READONLY in self.flags

    @property
    def asks_shards(self) -> bool:
        """Whether this is a module's command that may send a request to all shards (``AskShards``)."""
        return self.reach is Reach.MODULE and not self.internal

    @property
    def checks_permissions(self) -> bool:
        """Whether it checks the user's permissions while it runs."""
        return self.runs_script or self.name in ("sort", "sort_ro")

    @property
    def syntax(self) -> str:
        """The syntax line without the name."""
        return syntax_of(self.grammar)

    @property
    def shown_flags(self) -> list[str]:
        """Flag names as COMMAND INFO shows them."""
        return [(flag.name or "").lower() for flag in SHOWN_FLAGS if self.flags & flag]

    def arity_error(self) -> ReplyError:
        """The error for a wrong number of arguments."""
        return ReplyError(f"ERR wrong number of arguments for '{self.name}' command")

    def key_positions(self, words: list[bytes]) -> Sequence[int]:
        """Where the keys are in ``words`` (a request that passed the arity check)."""
        if self.simple_range:
            if self.first == 0:
                return ()
            last = self.last if self.last >= 0 else len(words) + self.last
            return range(self.first, last + 1, self.step)
        if self.find_keys is not None:
            return self.find_keys(words)
        found: dict[int, None] = {}
        for spec in self.keys:
            positions = spec.positions(words)
            if positions is not None:
                for position in positions:
                    found[position] = None
        return list(found)

    def keys_with_use(self, words: list[bytes]) -> list[tuple[int, KeyUse]]:
        """Key positions with how each is used (COMMAND GETKEYSANDFLAGS, ACL)."""
        if self.find_keys is not None:
            use = self.keys[0].use if self.keys else KeyUse.RW
            return [(position, use) for position in self.find_keys(words)]
        found: list[tuple[int, KeyUse]] = []
        for spec in self.keys:
            positions = spec.positions(words)
            if positions is not None:
                found.extend((position, spec.use) for position in positions)
        return found


TABLE: Final[dict[str, Command]] = {}
#: More words than any request has: a container is never called itself.
_NEVER: Final = 1 << 62


def command[F: Body](name: str, *grammar: Arg, **details: Any) -> Callable[[F], F]:
    """Declare a core command; ``details`` are the keywords of ``make_command``.

    ``name`` is as a user types it (``"CLIENT LIST"`` is a subcommand of an earlier ``container``). The decorated
    function takes ``(ctx, *words)``, or the parsed arguments when the grammar has numbers or options, or ``(ctx,
    words)`` with the request as it is when ``raw``. ``arity``, ``keys``, ``acl`` and ``drop_acl`` override what would
    be derived, and need a comment with the reason.
    """

    def declare(body: F) -> F:
        register(name, body, grammar, **details)
        return body

    return declare


def make_command(
    name: str,
    body: Body,
    grammar: tuple[Arg, ...] = (),
    *,
    flags: Flags = Flags.NONE,
    group: str,
    since: str,
    reach: Reach | None = None,
    complexity: str = "O(1)",
    arity: int | None = None,
    keys: Sequence[KeySpec] | None = None,
    acl: Sequence[str] = (),
    drop_acl: Sequence[str] = (),
    tips: Sequence[str] = (),
    history: Mapping[str, str] | None = None,
    doc_flags: Doc = Doc.NONE,
    replaced_by: str = "",
    deprecated_since: str = "",
    raw: bool = False,
    find_keys: Callable[[list[bytes]], list[int]] | None = None,
) -> Command:
    """Create a command without registering it."""
    words = name.lower().split(" ")
    full = "|".join(words)
    specs = tuple(keys) if keys is not None else key_specs_of(grammar, len(words))
    if reach is None and len(words) == 2 and not specs and words[0] in TABLE:
        reach = TABLE[words[0]].reach
    return Command(
        name=full,
        body=body,
        grammar=grammar,
        flags=flags,
        group=group,
        since=since,
        doc=" ".join(docstring_of(body).strip().split("\n\n")[0].split()),
        complexity=complexity,
        arity=arity_of(grammar, len(words)) if arity is None else arity,
        keys=specs,
        categories=_categories(group, flags, tuple(acl), tuple(drop_acl)),
        tips=tuple(tips),
        history=tuple((history or {}).items()),
        doc_flags=doc_flags,
        replaced_by=replaced_by,
        deprecated_since=deprecated_since,
        raw=raw,
        find_keys=find_keys,
        parent=words[0] if len(words) == 2 else None,
        reach=reach or default_reach(group, has_keys=bool(specs)),
    )


def register(name: str, body: Body, grammar: tuple[Arg, ...] = (), **details: Any) -> Command:
    """The non-decorator form of ``command``."""
    made = make_command(name, body, grammar, **details)
    if not made.raw:
        check_options(name, body, grammar)
    assert made.name not in TABLE, f"{made.name} is declared twice"
    TABLE[made.name] = made
    if made.parent is not None:
        above = TABLE[made.parent]
        above.subcommands[made.name.partition("|")[2].encode()] = made
        if above.arity == -1:
            above.most = 1  # COMMAND also works without a subcommand
        else:
            above.fewest = _NEVER
    return made


def container(
    name: str, *, group: str, since: str, doc: str, flags: Flags = Flags.NONE, reach: Reach | None = None
) -> None:
    """Declare a command that only has subcommands, and its HELP."""

    def no_body(ctx: Any, *words: bytes) -> Any:
        raise AssertionError(f"{name} is a container")

    no_body.__doc__ = doc
    register(
        name,
        no_body,
        flags=flags,
        group=group,
        since=since,
        reach=reach,
        complexity="Depends on subcommand.",
        arity=-2,
        drop_acl=_ALL,
    )


@cache
def _categories(group: str, flags: Flags, more: tuple[str, ...], without: tuple[str, ...]) -> frozenset[str]:
    """ACL categories that follow from the group and the flags, as in Redis's setImplicitACLCategories."""
    found: set[str] = set(more)
    if group == "module":
        return frozenset(found)  # as in Redis, where modules name their categories themselves
    own = GROUP_CATEGORY[group]
    if own is not None:
        found.add(own)
    if flags & Flags.WRITE:
        found.add("write")
    if flags & Flags.READONLY and group != "scripting":
        found.add("read")
    if flags & Flags.ADMIN:
        found |= {"admin", "dangerous"}
    if flags & Flags.PUBSUB:
        found.add("pubsub")
    if flags & Flags.BLOCKING:
        found.add("blocking")
    found.add("fast" if flags & Flags.FAST else "slow")
    return frozenset(found - (set(without) - {"fast", "slow"}))


_ALL: Final = tuple(category for category in CATEGORIES)


__all__ = [
    "TABLE",
    "AtIndex",
    "Command",
    "CommandStats",
    "KeyNum",
    "KeySpec",
    "Range",
    "command",
    "container",
    "register",
]
