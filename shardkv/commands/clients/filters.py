"""The filters of CLIENT LIST and CLIENT KILL.

Redis accepts a type or IDs for LIST, and option-value pairs for KILL. Valkey 8.1 and 9 unified the two and added more
filters and NOT- variants. Both forms are supported. Filters that Redis has use Redis's error texts.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from ...errors import NotAnInteger, ReplyError, SyntaxFault
from ...resp.numbers import parse_int
from ...state.clients.client_info import flags_of
from ...state.context import Context
from ...state.session import Session
from ...utf8 import to_text

type Filter = Callable[[Session], bool]

#: Client types by name, including the legacy and Valkey aliases.
_TYPES: Final = {
    b"NORMAL": "normal",
    b"MASTER": "master",
    b"PRIMARY": "master",
    b"REPLICA": "replica",
    b"SLAVE": "replica",
    b"PUBSUB": "pubsub",
}
#: The letters that ``flags=`` may have, in Redis or Valkey.
_LETTERS: Final = frozenset("bcdeirtuxABEIMNOPRSTU")
#: Capability letters: r is redirect.
_CAPABILITIES: Final = frozenset("r")
_NOT: Final = b"NOT-"


def client_type(word: bytes) -> str:
    """A client's type from its name in either case. Raises ReplyError."""
    kind = _TYPES.get(word.upper())
    if kind is None:
        shown = to_text(word[:128])
        raise ReplyError(f"ERR Unknown client type '{shown}'")
    return kind


@dataclass(slots=True)
class Choice:
    """Parsed filters. A client must match all of them; a repeated filter replaces the earlier one."""

    filters: dict[bytes, Filter] = field(default_factory=dict)
    ids: dict[bytes, set[int]] = field(default_factory=dict)  #: for ID and NOT-ID, which may repeat
    skip_me: bool | None = None  #: None: not given

    def passes(self, session: Session) -> bool:
        """Whether a client matches."""
        for name, ids in self.ids.items():
            if (session.id in ids) == name.startswith(_NOT):
                return False
        return all(passes(session) for passes in self.filters.values())


def chosen(ctx: Context, words: Sequence[bytes]) -> Choice:
    """Parse the filters. Raises ReplyError."""
    choice = Choice()
    at = 0
    while at < len(words):
        option = words[at].upper()
        at += 1
        if at == len(words):
            raise SyntaxFault
        if option in (b"ID", b"NOT-ID"):
            found = _ids(words[at:])
            choice.ids.setdefault(option, set()).update(found)
            at += len(found)
            continue
        word = words[at]
        at += 1
        if option == b"SKIPME":
            if word.upper() not in (b"YES", b"NO"):
                raise SyntaxFault
            choice.skip_me = word.upper() == b"YES"
            continue
        negated = option.startswith(_NOT)
        make = _FILTERS.get(option.removeprefix(_NOT))
        if make is None or (negated and make in _NEVER_NEGATED):
            raise SyntaxFault
        passes = make(ctx, word, option.decode())
        choice.filters[option] = _negated(passes) if negated else passes
    return choice


def is_option(word: bytes) -> bool:
    """Whether a word names a filter."""
    name = word.upper().removeprefix(_NOT)
    return name in _FILTERS or name in (b"ID", b"SKIPME")


def _negated(passes: Filter) -> Filter:
    return lambda session: not passes(session)


def _ids(words: Sequence[bytes]) -> list[int]:
    """The ids at the beginning of these words."""
    ids = []
    for word in words:
        try:
            ids.append(parse_int(word))
        except NotAnInteger:
            break
    if not ids or min(ids) < 1:
        raise ReplyError("ERR client-id should be greater than 0")
    return ids


def _number(word: bytes, name: str) -> int:
    try:
        return parse_int(word)
    except NotAnInteger:
        raise ReplyError(f"ERR {name} is not an integer or out of range") from None


def _positive(word: bytes, name: str) -> int:
    number = _number(word, name)
    if number < 1:
        raise ReplyError(f"ERR {name} should be greater than 0")
    return number


def _letters(word: bytes, known: frozenset[str], what: str, option: str) -> str:
    letters = to_text(word)
    if not known.issuperset(letters):
        where = f"the {option}" if option.startswith("NOT-") else "the provided"
        raise ReplyError(f"ERR Unknown {what} found in {where} filter: {letters[:128]}")
    return letters


def _by_type(ctx: Context, word: bytes, option: str) -> Filter:
    kind = client_type(word)
    return lambda session: session.kind == kind


def _by_user(ctx: Context, word: bytes, option: str) -> Filter:
    user = ctx.clients.access.users.get(word)
    if user is None:
        raise ReplyError(f"ERR No such user '{to_text(word)}'")
    return lambda session: session.user is user


def _by_address(ctx: Context, word: bytes, option: str) -> Filter:
    return lambda session: session.address.encode() == word


def _by_local_address(ctx: Context, word: bytes, option: str) -> Filter:
    return lambda session: session.local_address.encode() == word


def _by_ip(ctx: Context, word: bytes, option: str) -> Filter:
    return lambda session: session.address.rpartition(":")[0].strip("[]").encode() == word


def _by_age(ctx: Context, word: bytes, option: str) -> Filter:
    seconds = _positive(word, "maxage")
    now = ctx.now
    return lambda session: now // 1000 - session.created // 1000 >= seconds


def _by_idle(ctx: Context, word: bytes, option: str) -> Filter:
    seconds = _positive(word, "idle")
    now = ctx.now
    return lambda session: now // 1000 - session.last_seen // 1000 >= seconds


def _by_name(ctx: Context, word: bytes, option: str) -> Filter:
    return lambda session: bool(word) and session.name == word


def _by_library(ctx: Context, word: bytes, option: str) -> Filter:
    return lambda session: bool(word) and session.library_name == word


def _by_library_version(ctx: Context, word: bytes, option: str) -> Filter:
    return lambda session: bool(word) and session.library_version == word


def _by_database(ctx: Context, word: bytes, option: str) -> Filter:
    number = _number(word, option)
    most = len(ctx.keys.databases) - 1
    if not 0 <= number <= most:
        raise ReplyError(f"ERR {option} number should be between 0 and {most}")
    return lambda session: session.db.index == number


def _by_flags(ctx: Context, word: bytes, option: str) -> Filter:
    letters = set(_letters(word, _LETTERS, "flags", option))
    return lambda session: letters.issubset(flags_of(session))


def _by_capability(ctx: Context, word: bytes, option: str) -> Filter:
    wanted = _letters(word, _CAPABILITIES, "capa", option)
    return lambda session: session.redirects or not wanted


_FILTERS: Final[dict[bytes, Callable[[Context, bytes, str], Filter]]] = {
    b"TYPE": _by_type,
    b"USER": _by_user,
    b"ADDR": _by_address,
    b"LADDR": _by_local_address,
    b"MAXAGE": _by_age,
    b"IDLE": _by_idle,
    b"NAME": _by_name,
    b"LIB-NAME": _by_library,
    b"LIB-VER": _by_library_version,
    b"DB": _by_database,
    b"IP": _by_ip,
    b"FLAGS": _by_flags,
    b"CAPA": _by_capability,
}
_NEVER_NEGATED: Final = (_by_age, _by_idle)
