"""Options and option tables: CONFIG GET, CONFIG SET and loading at start-up."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any, ClassVar, Final, overload

from ..errors import ReplyError
from ..utf8 import to_text
from .globs import is_pattern, matcher, refuse_long
from .hints import hint, without_secrets
from .kinds import BadValue, Kind
from .quoting import split_words


class Mutability(Enum):
    """When an option may change."""

    MODIFIABLE = "any time"
    IMMUTABLE = "at start-up"
    PROTECTED = "any time, if enable-protected-configs allows"


MODIFIABLE: Final = Mutability.MODIFIABLE
IMMUTABLE: Final = Mutability.IMMUTABLE
PROTECTED: Final = Mutability.PROTECTED


class Scope(Enum):
    """Whom an option's value belongs to in a cluster."""

    OWN = "each node"
    EITHER = "the node, or the cluster once it is set there"
    EQUAL = "the same, and it should be equal on all nodes"


OWN: Final = Scope.OWN
EQUAL: Final = Scope.EQUAL


class Option[T]:
    """An option declaration. Reading it from a table instance returns the typed value.

    It is a descriptor without ``__set__``, so the value in the instance's ``__dict__`` wins: reading
    ``config.maxclients`` costs what any attribute costs.
    """

    def __init__(
        self,
        kind: Kind[T],
        default: T,
        doc: str,
        *,
        mutable: Mutability = MODIFIABLE,
        scope: Scope = Scope.EITHER,
        aliases: tuple[str, ...] = (),
        check: Callable[[T], str | None] | None = None,
        no_effect: str | None = None,
        awaits: str | None = None,
        sensitive: bool = False,
        hidden: bool = False,
        guarded: bool = False,
        file_only: bool = False,
        awaits_data: bool = False,
        rereads: bool = False,
        derivable: bool = False,
    ) -> None:
        """``check`` gives the reason why a value is refused, or None.

        ``no_effect``: why the option is accepted but ignored. ``awaits``: the unimplemented feature that will use it.
        ``sensitive``: never logged. ``hidden``: CONFIG GET matches only its full name. ``guarded``: likewise, but it is
        documented, and only users who may set it see its value. ``file_only``: not available through CONFIG.
        ``awaits_data``: cannot be changed while the dataset is loading. ``rereads``: it names a file, which may have
        changed, so setting the same value counts as a change. ``derivable``: the node may choose another value than
        the default unless one is given, so CONFIG REWRITE also writes a given default.
        """
        self.kind = kind
        self.default = default
        self.doc = doc
        self.mutable = mutable
        self.scope = OWN if mutable is not MODIFIABLE or sensitive or file_only else scope
        self.aliases = aliases
        self.check = check
        self.no_effect = no_effect
        self.awaits = awaits
        self.sensitive = sensitive
        self.hidden = hidden
        self.guarded = guarded
        self.file_only = file_only
        self.awaits_data = awaits_data
        self.rereads = rereads
        self.derivable = derivable
        self.attribute = ""
        self.name = ""
        self.group = ""

    def __set_name__(self, owner: type, name: str) -> None:
        self.attribute = name
        self.name = name.replace("_", "-")

    @overload
    def __get__(self, instance: None, owner: type) -> Option[T]: ...
    @overload
    def __get__(self, instance: Table, owner: type) -> T: ...
    def __get__(self, instance: Table | None, owner: type) -> Option[T] | T:
        if instance is None:
            return self
        return self.default  # reached only while the instance is being filled

    @property
    def shareable(self) -> bool:
        """Whether it can be set for a whole cluster."""
        return self.scope is not OWN

    @property
    def effect(self) -> str:
        """Why the option has no effect; empty if it has one."""
        if self.no_effect is not None:
            taken = "accepted without effect" if self.check is None else "only this default is accepted"
            return f"{taken}: {self.no_effect}"
        if self.awaits is not None:
            return f"accepted, has no effect yet: {self.awaits} is not built"
        return ""

    def parse(self, words: Sequence[str]) -> T:
        """Parse and validate ``words``. Raises BadValue."""
        value = self.kind.parse(words)
        reason = self.check(value) if self.check is not None else None
        if reason is not None:
            raise BadValue(reason)
        return value


@dataclass(frozen=True, slots=True)
class Line:
    """A configuration line: its arguments, original text and location."""

    source: str
    number: int
    text: str
    words: tuple[str, ...]


class ConfigFault(Exception):
    """An invalid configuration line, without its secrets. ``reason`` is Redis's text where Redis has one."""

    def __init__(self, source: str, line_number: int, text: str, reason: str) -> None:
        text = without_secrets(text)
        super().__init__(f"{source}, line {line_number}: {text!r}: {reason}")
        self.source = source
        self.line_number = line_number
        self.text = text
        self.reason = reason


def fault_line(fault: ConfigFault) -> str:
    """The one-line error that a node prints before it exits."""
    shown = "".join(letter if letter.isprintable() else "?" for letter in fault.text)
    return f"bad configuration in {fault.source}, line {fault.line_number}: '{shown}': {fault.reason}"


class Table:
    """A set of options and their values. A subclass declares options, or joins such subclasses."""

    title: ClassVar[str] = ""
    options: ClassVar[Mapping[str, Option[Any]]] = {}
    """By primary name, in the order of declaration."""
    names: ClassVar[Mapping[str, Option[Any]]] = {}
    """By every name: a primary one is followed by its aliases."""
    _defaults: ClassVar[Mapping[str, Any]] = {}

    def __init_subclass__(cls, title: str = "", scope: Scope | None = None) -> None:
        cls.title = title
        own = {option.name: option for option in vars(cls).values() if isinstance(option, Option)}
        for option in own.values():
            option.group, option.scope = title, scope or option.scope
        inherited = {
            name: option for base in cls.__bases__ if issubclass(base, Table) for name, option in base.options.items()
        }
        assert own.keys().isdisjoint(inherited), "an option is declared twice"
        cls.options = {**inherited, **own}
        names: dict[str, Option[Any]] = {}
        for option in cls.options.values():
            for name in (option.name, *option.aliases):
                assert name not in names, f"two options are called {name}"
                names[name] = option
        cls.names = names
        cls._defaults = {option.attribute: option.default for option in cls.options.values()}

    def __init__(self) -> None:
        self.__dict__.update(self._defaults)
        self._given: frozenset[str] = frozenset()  #: by a line or by CONFIG SET
        self._derived: frozenset[str] = frozenset()

    # ---- reading

    def get(self, patterns: Iterable[bytes]) -> dict[str, str]:
        """CONFIG GET: the names and values that match any of the globs, ignoring case.

        A hidden or guarded option is found only by its full name. Both names of an aliased option are given when both
        match. A plain name comes back as it was spelt.
        """
        found: dict[str, str] = {}
        seen: set[str] = set()
        texts = dict.fromkeys(map(to_text, patterns))
        refuse_long(texts)
        for pattern in texts:
            if is_pattern(pattern):
                match = matcher(pattern).fullmatch
                spellings = [
                    name for name, each in self.names.items() if not (each.hidden or each.guarded) and match(name)
                ]
            else:
                spellings = [pattern] if pattern.lower() in self.names else []
            for spelling in spellings:
                option = self.names[spelling.lower()]
                if spelling.lower() not in seen and not option.file_only:
                    seen.add(spelling.lower())
                    found[spelling] = self.shown(option)
        return found

    def shown(self, option: Option[Any]) -> str:
        """The value of an option as CONFIG GET shows it."""
        return option.kind.render(self.__dict__[option.attribute])

    def is_default(self, option: Option[Any]) -> bool:
        """Whether the option has its default value."""
        return bool(self.__dict__[option.attribute] == option.default)

    def is_given(self, option: Option[Any]) -> bool:
        """Whether the user has chosen the option's value, which may equal its default."""
        return option.name in self._given

    def is_derived(self, option: Option[Any]) -> bool:
        """Whether the node has chosen the option's value."""
        return option.name in self._derived

    def idle(self) -> list[Option[Any]]:
        """The options that have no effect and are set to a non-default value, or are set and keep no value."""
        return [
            option
            for option in self.options.values()
            if option.effect and (not self.is_default(option) or (option.file_only and self.is_given(option)))
        ]

    # ---- changing

    def assign[T](self, option: Option[T], value: T) -> None:
        """Set an option internally (REPLICAOF, the working directory), without validation."""
        self.__dict__[option.attribute] = value

    def give[T](self, option: Option[T], value: T) -> None:
        """Set an option to a valid value that the user has chosen with another command than CONFIG SET."""
        self.assign(option, value)
        self._given |= {option.name}

    def derive[T](self, option: Option[T], value: T) -> None:
        """Put a value into force that the node chooses anew at each start, so that CONFIG REWRITE does not write it."""
        self.assign(option, value)
        self._derived |= {option.name}

    def derive_unless_given[T](self, option: Option[T], value: T) -> frozenset[str]:
        """Returns the option's name if its value changes."""
        if self.is_given(option) or self.__dict__[option.attribute] == value:
            return frozenset()
        self.derive(option, value)
        return frozenset({option.name})

    def become(self, table: type[Table]) -> None:
        """Switch to a table with more or fewer options. Those that both have keep their values."""
        if table is type(self):
            return
        for name in self.options.keys() - table.options.keys():
            del self.__dict__[self.options[name].attribute]
        for name in table.options.keys() - self.options.keys():
            self.assign(table.options[name], table.options[name].default)
        self.__class__ = table

    def snapshot(self) -> dict[str, Any]:
        """Copy all values, so that ``restore`` can undo a change that fails to apply (a port in use)."""
        names = (*(option.attribute for option in self.options.values()), "_given", "_derived")
        return {name: self.__dict__[name] for name in names}

    def restore(self, snapshot: Mapping[str, Any]) -> None:
        """Restore the values saved by ``snapshot``."""
        self.__dict__.update(snapshot)

    def set(self, pairs: Sequence[tuple[bytes, bytes]], *, local: bool = False) -> tuple[str, ...]:
        """CONFIG SET: all pairs or none. ``local``: the client is on this host.

        Returns the primary names of the options that changed. Raises ReplyError with Redis's text.
        """
        chosen = self._choose(pairs, local)
        before = self.snapshot()
        for name, text in chosen.items():
            option = self.names[name]
            words = text.split(" ") if option.kind.many else [text]
            try:
                self._assign_all(option, words, again=False)
            except Exception as error:  # a module's check may raise anything
                self.restore(before)
                raise set_failed(name, error.reason if isinstance(error, BadValue) else repr(error)) from None
        changed = dict.fromkeys(self.names[name] for name in chosen)
        return tuple(
            option.name
            for option in changed
            if option.rereads or self.__dict__[option.attribute] != before[option.attribute]
        )

    def await_data(self, names: Iterable[bytes]) -> bool:
        """Whether any of these options cannot be changed during loading."""
        options = (self.names.get(to_text(name).lower()) for name in names)
        return any(option is not None and option.awaits_data for option in options)

    def _choose(self, pairs: Sequence[tuple[bytes, bytes]], local: bool) -> dict[str, str]:
        """The lower-case names with their values. As in Redis, all names are validated before any value."""
        chosen: dict[str, str] = {}
        for name, text in ((to_text(name), to_text(value)) for name, value in pairs):
            option = self.names.get(name.lower())
            if option is None or option.file_only:
                raise ReplyError(f"ERR Unknown option or number of arguments for CONFIG SET - '{name}'")
            if option.mutable is IMMUTABLE:
                raise set_failed(name, "can't set immutable config")
            if option.mutable is PROTECTED and not self._unprotected(local):
                raise set_failed(name, "can't set protected config")
            if any(each in chosen for each in (option.name, *option.aliases)):
                raise set_failed(name, "duplicate parameter")
            chosen[name.lower()] = text
        return chosen

    def _unprotected(self, local: bool) -> bool:
        answer = self.__dict__.get("enable_protected_configs", "no")
        return answer == "yes" or (answer == "local" and local)

    def _assign_all[T](self, option: Option[T], words: Sequence[str], again: bool) -> None:
        value = option.parse(words)
        self.__dict__[option.attribute] = option.kind.merge(self.__dict__[option.attribute], value, again)
        self._given |= {option.name}
        self._derived -= {option.name}

    # ---- start-up

    def load(self, lines: Iterable[Line]) -> None:
        """Apply configuration lines in order; later ones win. Raises ConfigFault at the first invalid line."""
        for line in lines:
            try:
                self._apply_line(line.words[0].lower(), line.words[1:])
            except BadValue as bad:
                meant = hint(line.words, self.names)
                reason = f"{bad.reason} ({meant})" if meant else bad.reason
                raise ConfigFault(line.source, line.number, line.text, reason) from None

    def _apply_line(self, name: str, words: Sequence[str]) -> None:
        option = self.names.get(name)
        if option is None:
            raise BadValue("Bad directive or wrong number of arguments")
        if not option.kind.many and len(words) != 1:
            raise BadValue("wrong number of arguments")
        if option.kind.many and len(words) == 1 and not option.file_only:
            inner = split_words(words[0])  # quotes that arrive as text, as in a Compose file: --save '""'
            if inner is None:
                raise BadValue("Unbalanced quotes in configuration line")
            words = inner or [""]
        self._assign_all(option, words, again=self.is_given(option))


def set_failed(name: str, reason: str) -> ReplyError:
    """The error of CONFIG SET for one option."""
    return ReplyError(f"ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}")
