"""FT.CONFIG: the ``search-*`` options under their names from before Redis 8."""

from typing import Any, Final

from shardkv.config.kinds import BadValue
from shardkv.config.schema import IMMUTABLE
from shardkv.declaration.grammar import flag, maybe, one_of, value
from shardkv.module import OK, Context, Flag, Integer, Option, ReplyError, Simple
from shardkv.resp.replies import Reply
from shardkv.utf8 import to_bytes

from ....module import Reach
from ..arguments import MISSING, NOT_CONVERTIBLE, OUT_OF_BOUNDS, shown, to_integer
from ..declaration import READS, command
from ..options import UNLIMITED, SearchOptions

#: Old names that are not simply the new one in upper case.
_IRREGULAR: Final = {
    "EXTLOAD": SearchOptions.search_ext_load,
    "FRISOINI": SearchOptions.search_friso_ini,
    "NOGC": SearchOptions.search_no_gc,
    "MINPREFIX": SearchOptions.search_min_prefix,
    "MINSTEMLEN": SearchOptions.search_min_stem_len,
    "MAXDOCTABLESIZE": SearchOptions.search_max_doctablesize,
    "MAXSEARCHRESULTS": SearchOptions.search_max_search_results,
    "MAXAGGREGATERESULTS": SearchOptions.search_max_aggregate_results,
    "MAXEXPANSIONS": SearchOptions.search_max_prefix_expansions,
    "MAXPREFIXEXPANSIONS": SearchOptions.search_max_prefix_expansions,
    "GCSCANSIZE": SearchOptions.search_gc_scan_size,
    "FORKGC_SLEEP_BEFORE_EXIT": SearchOptions.search_fork_gc_sleep_before_exit,
}
_OPTIONS: Final[dict[str, Any]] = _IRREGULAR | {
    option.attribute.removeprefix("search_").upper(): option
    for option in SearchOptions.options.values()
    if option not in _IRREGULAR.values()
}
_ACTION: Final = one_of("action", flag("GET"), flag("HELP"), flag("SET"))
#: Internals of Redis that have no counterpart here. They show Redis's defaults and cannot be set.
_FIXED: Final = {
    "GC_POLICY": b"fork",
    "UPGRADE_INDEX": None,
    "_NUMERIC_COMPRESS": b"false",
    "_NUMERIC_RANGES_PARENTS": b"0",
    "_FREE_RESOURCE_ON_THREAD": b"true",
    "_PRIORITIZE_INTERSECT_UNION_CHILDREN": b"false",
    "FORK_GC_CLEAN_NUMERIC_EMPTY_NODES": b"true",
    "_FORK_GC_CLEAN_NUMERIC_EMPTY_NODES": b"true",
}
_LIMITS: Final = ("MAXSEARCHRESULTS", "MAXAGGREGATERESULTS")


@command("_FT.CONFIG", READS, _ACTION, value("option"), maybe(value("value")), acl="admin", internal=True)
@command("FT.CONFIG", READS, _ACTION, value("option"), maybe(value("value")), acl="admin", reach=Reach.EACH_SHARD)
def config(ctx: Context, words: list[bytes]) -> Reply:
    """Reads (GET), describes (HELP) or changes (SET) a search option of this node. Deprecated: use CONFIG."""
    settings, name, action = ctx.options(SearchOptions), shown(words[2]).upper(), words[1].upper()
    if action == b"SET":
        if name not in _OPTIONS and name not in _FIXED:
            raise ReplyError("Invalid option")
        if name in _FIXED or _OPTIONS[name].mutable is IMMUTABLE:
            raise ReplyError("Not modifiable at runtime")
        if len(words) < 4:
            raise ReplyError(MISSING)
        settings.give(_OPTIONS[name], _parsed(name, _OPTIONS[name], words[3]))
        return OK if len(words) == 4 else Simple("EXCESSARGS")
    values = {Simple(each): _text(settings, each) for each in (*_OPTIONS, *_FIXED) if name in ("*", each)}
    if action == b"GET":
        return values if ctx.resp3 else list(values.items())
    if action != b"HELP":
        return Simple("No such configuration action")
    rows = [(each, Simple("Description"), _help(_OPTIONS.get(each)), Simple("Value"), values[each]) for each in values]
    return {row[0]: dict((row[1:3], row[3:])) for row in rows} if ctx.resp3 else rows


def _help(option: Option[Any] | None) -> Simple:
    if option is None:
        return Simple("An internal setting of Redis, without effect here.")
    return Simple(f"{option.doc} ({option.effect})" if option.effect else option.doc)


def _text(settings: SearchOptions, name: str) -> bytes | None:
    if name in _FIXED:
        return _FIXED[name]
    value = getattr(settings, _OPTIONS[name].attribute)
    if isinstance(value, bool):
        return b"true" if value else b"false"
    return b"unlimited" if name in _LIMITS and value == UNLIMITED else to_bytes(str(value)) or None


def _parsed(name: str, option: Option[Any], word: bytes) -> Any:
    kind = option.kind
    if isinstance(kind, Flag):
        if word.lower() not in (b"true", b"false"):
            raise ReplyError(NOT_CONVERTIBLE)
        return word.lower() == b"true"
    if isinstance(kind, Integer):
        return _integer(name, kind, word)
    try:
        return option.parse([shown(word)])
    except BadValue:
        raise ReplyError(f"Invalid {name} value") from None


def _integer(name: str, kind: Integer, word: bytes) -> int:
    number = to_integer(word)
    if number is None:
        raise ReplyError(NOT_CONVERTIBLE)
    if kind.least <= number <= kind.most:
        return number
    if name in _LIMITS:
        return UNLIMITED
    if name == "DEFAULT_DIALECT" and number > kind.most:
        raise ReplyError(f"Default dialect version cannot be higher than {kind.most}")
    if name == "MINSTEMLEN" and 0 < number < kind.least:
        raise ReplyError(f"Minimum stem length cannot be lower than {kind.least}")
    raise ReplyError(OUT_OF_BOUNDS)
