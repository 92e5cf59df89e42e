"""The arguments that FT.SEARCH, FT.AGGREGATE and FT.HYBRID have in common."""

from typing import TYPE_CHECKING, Any, Final

from shardkv.errors import ReplyError

from ..arguments import Arguments, shown
from ..documents import MULTI_VALUE_DIALECT
from ..text.languages import language_named
from .scorers import SCORERS

if TYPE_CHECKING:
    from ..options import SearchOptions
    from ..schema import Schema

MAX_SLOP: Final = (1 << 31) - 1


class QueryOptions:
    """How a query is parsed, evaluated and scored."""

    def __init__(self, settings: SearchOptions) -> None:
        self.settings = settings
        self.dialect: int = settings.search_default_dialect
        self._dialect_is_given = False
        self.timeout_is_warning = False  #: whatever ``search-on-timeout`` says
        self.timeout: int = settings.search_timeout
        self.scorer: str = settings.search_default_scorer
        self.tanh_factor: int = settings.search_bm25std_tanh_factor
        self.params: dict[bytes, bytes] = {}
        self.verbatim = False
        self.stopwords = True
        self.slop = -1
        self.in_order = False
        self.language: str | None = None
        self.expander = b"DEFAULT"
        self.payload = b""
        self.in_keys: list[bytes] | None = None
        self.in_fields: frozenset[bytes] | None = None
        self.expand = False  #: FORMAT EXPAND
        self.statistics: Any = None  #: of the whole cluster, to score with instead of this node's

    def take(self, args: Arguments) -> bool:
        """Consume the next option if it is one of these."""
        option = args.peek()
        args.at += 1
        if self._take_matching(option, args) or self._take_general(option, args):
            return True
        args.at -= 1
        return False

    def _take_matching(self, option: bytes, args: Arguments) -> bool:
        match option:
            case b"VERBATIM":
                self.verbatim = True
            case b"NOSTOPWORDS":
                self.stopwords = False
            case b"INORDER":
                self.in_order = True
            case b"SLOP":
                self.slop = args.integer("SLOP", -MAX_SLOP, MAX_SLOP)
            case b"LANGUAGE":
                self.language = language_named(args.word("LANGUAGE"))
                if self.language is None:
                    raise ReplyError("No such language")
            case b"EXPANDER":
                self.expander = args.word("EXPANDER")
            case b"INKEYS":
                self.in_keys = args.counted("INKEYS")
            case b"INFIELDS":
                self.in_fields = frozenset(args.counted("INFIELDS")) or None
            case _:
                return False
        return True

    def _take_general(self, option: bytes, args: Arguments) -> bool:
        match option:
            case b"DIALECT":
                if not args:
                    raise ReplyError("Need an argument for DIALECT")
                self.dialect = args.integer_or("DIALECT requires a non negative integer >=1 and <= 4", 1, 4)
                self._dialect_is_given = True
            case b"PARAMS":
                self._set_params(args.counted("PARAMS"))
            case b"TIMEOUT":
                if not args:
                    raise ReplyError("Need argument for TIMEOUT")
                self.timeout = args.integer_or("TIMEOUT requires a non negative integer")
            case b"SCORER":
                self.scorer = shown(args.word("SCORER"))
                if self.scorer not in SCORERS:
                    raise ReplyError(f"No such scorer {self.scorer}")
            case b"BM25STD_TANH_FACTOR":
                error = "BM25STD_TANH_FACTOR must be between 1 and 10000 inclusive"
                self.tanh_factor = args.integer_or(error, 1, 10_000)
            case b"PAYLOAD":
                self.payload = args.word("PAYLOAD")
            case b"FORMAT":
                name = args.required("Need an argument for FORMAT")
                if name.upper() not in (b"STRING", b"EXPAND"):
                    raise ReplyError(f"FORMAT {shown(name)} is not supported")
                self.expand = name.upper() == b"EXPAND"
            case _:
                return False
        return True

    def _set_params(self, words: list[bytes]) -> None:
        if self.params:
            raise ReplyError("Multiple PARAMS are not allowed. Parameters can be defined only once")
        if not words or len(words) % 2:
            raise ReplyError("Parameters must be specified in PARAM VALUE pairs")
        for name, value in zip(words[::2], words[1::2], strict=True):
            if name in self.params:
                raise ReplyError(f"Duplicate parameter `{shown(name)}`")
            self.params[name] = value

    def check_format(self, schema: Schema, resp3: bool) -> None:
        """Refuse FORMAT EXPAND where it cannot be served. It implies at least dialect 3."""
        if not self.expand:
            return
        if self._dialect_is_given and self.dialect < MULTI_VALUE_DIALECT:
            raise ReplyError(f"EXPAND format requires dialect {MULTI_VALUE_DIALECT} or greater")
        if not resp3:
            raise ReplyError("EXPAND format is only supported with RESP3")
        if not schema.on_json:
            raise ReplyError("EXPAND format is only supported with JSON")
        self.dialect = max(self.dialect, MULTI_VALUE_DIALECT)
