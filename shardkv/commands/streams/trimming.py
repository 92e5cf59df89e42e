"""The trimming options shared by XADD and XTRIM."""

from typing import TYPE_CHECKING, Final

from ...declaration.grammar import Arg, block, flag, integer, maybe, one_of, value
from ...errors import ReplyError, SyntaxFault
from ...resp.numbers import parse_int
from ...state.context import Context
from ...values.streams import StreamValue
from ...values.streams.ids import MAX_ID, format_id
from ...values.streams.references import References, trim
from .ids import parse_id, parse_new_id

if TYPE_CHECKING:
    from ...config import Config

#: Grammar of the policy for consumer group references to deleted entries.
REFERENCES: Final[Arg] = maybe(one_of("condition", *(flag(choice.value) for choice in References)))
_TRIM: Final = (
    one_of("strategy", flag("MAXLEN"), flag("MINID")),
    maybe(one_of("operator", flag("=", "equal"), flag("~", "approximately"))),
    value("threshold"),
    maybe(integer("count", token="LIMIT")),
)
#: Grammar of a trimming strategy.
TRIM: Final[Arg] = block("trim", *_TRIM)
TRIM_WITH_REFERENCES: Final[Arg] = block("trim", *_TRIM, REFERENCES)
CHOICES: Final = {choice.value.encode(): choice for choice in References}

#: An approximate trim without a LIMIT looks at this many full nodes at most ...
_NODES_AT_ONCE: Final = 100
#: ... or at this many entries, if the node size limit is unset or huge.
_ENTRIES_WITHOUT_LIMIT: Final = 10_000
_ENTRIES_AT_ONCE: Final = 1_000_000


class TrimOptions:
    """The parsed options and, for XADD, the position of the ID."""

    __slots__ = (
        "approximately",
        "deleted_below",
        "id",
        "id_at",
        "iid",
        "limit",
        "make",
        "maxlen",
        "minid",
        "producer",
        "references",
        "sequence_given",
        "threshold_at",
    )

    def __init__(self) -> None:
        self.make = True  #: no NOMKSTREAM
        self.id: int | None = None  #: of the new entry; None: ``*``
        self.sequence_given = True
        self.id_at = 0
        self.producer = b""  #: of IDMP or IDMPAUTO
        self.iid = b""  #: of IDMP
        self.maxlen: int | None = None
        self.minid: int | None = None
        self.approximately = False
        self.limit = 0  #: entries, 0: any
        self.threshold_at = 0
        self.references: References | None = None
        self.deleted_below = 0  #: after a trim with DELREF or ACKED: the ID that follows the last deleted one

    @property
    def wanted(self) -> bool:
        """Whether there is a strategy at all."""
        return self.threshold_at > 0

    def apply(self, stream: StreamValue) -> int:
        """Trim a stream and return the number of entries deleted."""
        if self.references not in (None, References.KEEPREF):
            deleted, self.deleted_below = trim(
                stream,
                self.references,
                length=self.maxlen,
                below=MAX_ID if self.minid is None else self.minid,
                approximately=self.approximately,
                limit=self.limit,
            )
            return deleted
        if self.maxlen is not None:
            return stream.trim_length(self.maxlen, approximately=self.approximately, limit=self.limit)
        assert self.minid is not None
        return stream.trim_below(self.minid, approximately=self.approximately, limit=self.limit)

    def exact_words(self, words: list[bytes], stream: StreamValue) -> list[bytes]:
        """The request for replicas, with the approximate threshold replaced by the exact result."""
        exact = list(words)
        exact[self.threshold_at - 1] = b"="
        if self.maxlen is not None:
            exact[self.threshold_at] = b"%d" % stream.length
        elif self.references is References.ACKED:
            # Entries that a group still refers to have stayed, so the first entry does not tell how far the trim went.
            exact[self.threshold_at] = format_id(self.deleted_below)
        else:
            # The first entry counts even if it is a deleted one that is still part of its node.
            exact[self.threshold_at] = format_id(stream.nodes[0].first if stream.nodes else MAX_ID)
        return exact


def read_trim(ctx: Context, words: list[bytes], *, adding: bool) -> TrimOptions:
    """Parse the options from ``words[2]`` on. With ``adding``, include XADD's and stop at the ID. Raises ReplyError."""
    options = TrimOptions()
    limit: int | None = None
    at, end = 2, len(words)
    while at < end:
        word = words[at]
        token = word.upper()
        more = end - 1 - at
        if adding and word == b"*":
            options.id_at = at
            break
        if token in (b"MAXLEN", b"MINID") and more:
            at = _read_threshold(options, words, at, length=token == b"MAXLEN")
        elif token == b"LIMIT" and more:
            limit = parse_int(words[at + 1])
            if limit < 0:
                raise ReplyError("ERR The LIMIT argument must be >= 0.")
            at += 2
        elif token in CHOICES and options.references is None:
            options.references = CHOICES[token]
            at += 1
        elif adding and token == b"NOMKSTREAM":
            options.make = False
            at += 1
        elif adding and ((token == b"IDMP" and more >= 2) or (token == b"IDMPAUTO" and more)):
            at = _read_producer(options, words, at)
        elif adding:
            options.id, options.sequence_given = parse_new_id(word)
            if options.producer and not ctx.applying_stream:
                raise ReplyError("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs")
            options.id_at = at
            break
        else:
            raise SyntaxFault
    if limit and not options.wanted:
        raise ReplyError("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
    if not adding and not options.wanted:
        raise ReplyError("ERR syntax error, XTRIM must be called with a trimming strategy")
    options.limit = _limit(ctx, options, limit)
    return options


def _read_producer(options: TrimOptions, words: list[bytes], at: int) -> int:
    """Parse IDMP or IDMPAUTO at ``at`` and return the next index."""
    token = words[at].upper().decode()
    if options.producer:
        raise ReplyError("ERR syntax error, IDMP/IDMPAUTO specified multiple times")
    options.producer = words[at + 1]
    if not options.producer:
        raise ReplyError(f"ERR syntax error, {token} requires a non-empty producer ID")
    if token == "IDMPAUTO":
        return at + 2
    options.iid = words[at + 2]
    if not options.iid:
        raise ReplyError("ERR syntax error, IDMP requires a non-empty idempotent ID")
    return at + 3


def _read_threshold(options: TrimOptions, words: list[bytes], at: int, *, length: bool) -> int:
    """Parse the trimming strategy at ``at`` and return the next index."""
    if options.wanted:
        raise ReplyError("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
    at += 1
    if words[at] in (b"~", b"=") and at + 1 < len(words):
        options.approximately = words[at] == b"~"
        at += 1
    if length:
        options.maxlen = parse_int(words[at])
        if options.maxlen < 0:
            raise ReplyError("ERR The MAXLEN argument must be >= 0.")
    else:
        options.minid = parse_id(words[at])
    options.threshold_at = at
    return at + 1


def _limit(ctx: Context, options: TrimOptions, given: int | None) -> int:
    """The maximum number of entries to delete. Raises ReplyError for a LIMIT on an exact trim."""
    if ctx.applying_stream:
        return 0  # a replicated trim is already exact
    if given is not None:
        if not options.approximately:
            raise ReplyError("ERR syntax error, LIMIT cannot be used without the special ~ option")
        return given
    return limit_of(ctx.config) if options.approximately else 0


def limit_of(config: Config) -> int:
    """The default LIMIT of an approximate trim."""
    entries: int = _NODES_AT_ONCE * config.stream_node_max_entries
    return min(entries, _ENTRIES_AT_ONCE) if entries > 0 else _ENTRIES_WITHOUT_LIMIT
