"""Reads and replaces the definitions of this node; see ``shardkv.cluster.shared.definitions``."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Final

from ...cluster.shared.definitions import UNKNOWN, Definitions, Entries, Entry, Kind, Name, Request
from ...errors import ReplyError
from ...scripting.shebang import library_name
from .revisions import replicated

if TYPE_CHECKING:
    from ..context import Context

#: What each request of the search module's ``rewrite`` defines. Its first argument is the name.
_KINDS: Final = {
    b"FT.CREATE": Kind.INDEX,
    b"FT._ALTERIFNX": Kind.INDEX,
    b"FT.SYNUPDATE": Kind.INDEX,
    b"FT.ALIASUPDATE": Kind.ALIAS,
    b"FT.DICTADD": Kind.DICTIONARY,
}


def entries_of(requests: Iterable[Sequence[bytes]], libraries: Iterable[bytes] = ()) -> Entries:
    """Entries without revisions, from the requests of services and the code of libraries. Raises ReplyError."""
    found: dict[Name, list[Request]] = {}
    for words in requests:
        if words[0] in _KINDS:
            found.setdefault((_KINDS[words[0]], words[1]), []).append(tuple(words))
    for code in libraries:
        found[Kind.LIBRARY, library_name(code)[0].encode()] = [(b"FUNCTION", b"LOAD", code)]
    return {name: Entry(0, tuple(creating)) for name, creating in found.items()}


def definitions_of(ctx: Context) -> Definitions:
    """Those of this node, with the names that it has dropped."""
    revisions = ctx.sharding.revisions
    entries = dict(revisions.dropped)
    for name, entry in entries_of(ctx.keys.services.requests(), ctx.scripts.library_codes()).items():
        entries[name] = revisions.of(name)._replace(requests=entry.requests)
    return Definitions(entries, revisions.saved_at)


def note_flush(ctx: Context) -> None:
    """Database 0 is about to be flushed, and the search definitions with it."""
    if ctx.config.cluster_enabled:
        ctx.sharding.revisions.flushed(entries_of(ctx.keys.services.requests()), ctx.now)


def adopt(ctx: Context, wanted: Mapping[Name, Entry]) -> None:
    """Take over these entries, within a write command. No key is deleted. One that fails does not stop the others;
    the first error is raised at the end, as ReplyError."""
    own = definitions_of(ctx).entries
    changed = {name: entry for name, entry in wanted.items() if entry.requests != own.get(name, UNKNOWN).requests}
    for name, entry in own.items():  # the aliases of an index are dropped with it
        if name[0] is Kind.ALIAS and entry.requests and name not in changed:
            index = changed.get((Kind.INDEX, entry.requests[0][-1]))
            if index is not None and index.requests:
                changed[name] = entry
    order = sorted(changed, key=lambda name: list(Kind).index(name[0]))
    steps = [(name, words) for name in reversed(order) for words in _removal(name, own.get(name, UNKNOWN))]
    steps += [(name, words) for name in order for words in changed[name].requests]
    errors = {name: reply for name, words in steps if isinstance(reply := _run(ctx, name, words), ReplyError)}
    # What has failed counts as unknown here, so that it is neither taken for dropped nor for current.
    taken = {**changed, **wanted} | dict.fromkeys(errors, UNKNOWN)
    if taken and ctx.config.cluster_enabled:
        ctx.sharding.revisions.update(taken)
        ctx.propagate()
        ctx.replicate(*replicated(ctx.sharding.revisions.packed(ctx.now, taken)))
    for (kind, text), error in errors.items():
        raise ReplyError(f"ERR cannot create the {kind} {text[:64].decode(errors='replace')!r}: {error.text}")


def _removal(name: Name, entry: Entry) -> Iterator[Request]:
    if entry.requests:
        match name[0]:
            case Kind.INDEX:
                yield b"FT._DROPINDEXIFX", name[1], b"_FORCEKEEPDOCS"
            case Kind.ALIAS:
                yield b"FT._ALIASDELIFX", name[1]
            case Kind.DICTIONARY:
                yield from ((b"FT.DICTDEL", *words[1:]) for words in entry.requests)
            case Kind.LIBRARY:
                yield b"FUNCTION", b"DELETE", name[1]


def _run(ctx: Context, name: Name, words: Request) -> object:
    """Run a request on this node only. It comes from another node, so it must be one that defines this name."""
    if name[0] is Kind.LIBRARY:
        request, valid = list(words), words[:2] in ((b"FUNCTION", b"LOAD"), (b"FUNCTION", b"DELETE"))
    elif words[0] == b"FT.CREATE" or words[0].startswith(b"FT._"):
        request = [b"FT._CREATEIFNX" if words[0] == b"FT.CREATE" else words[0], *words[1:]]
        valid = words[0] in _KINDS or words in _removal(name, Entry(0, (words,)))
    else:
        request, valid = [b"_FT.DEFINE", *words], words[0] in _KINDS or words[0] == b"FT.DICTDEL"
    command = ctx.commands.look_up(request)
    if command is None or not valid or not command.fewest <= len(request) <= command.most:
        return ReplyError(f"ERR {words[0][:64].decode(errors='replace')!r} cannot be run here")
    return ctx.commands.call_inside(command, request)
