"""FT.SPELLCHECK and its dictionaries."""

from typing import Final

from shardkv.cluster.shared.definitions import Kind
from shardkv.declaration.grammar import block, flag, integer, maybe, one_of, value
from shardkv.module import Context
from shardkv.resp.replies import Reply, SetReply

from ..arguments import Steps
from ..declaration import GROWS, READS, WRITES, command
from ..dictionaries import Dictionaries
from .cluster import of_all_shards, on_all_nodes, packed

_NAME: Final = value("dictionary")
_TERMS: Final = value("term", many=True)
_SPELLCHECK: Final = (
    value("index"),
    value("query"),
    maybe(integer("distance", token="DISTANCE")),
    maybe(block("terms", one_of("use", flag("INCLUDE"), flag("EXCLUDE"), token="TERMS"), _NAME, many=True)),
    maybe(integer("dialect", token="DIALECT")),
)


def _changed(ctx: Context, words: list[bytes], count: int) -> int:
    if count:
        ctx.sharding.revisions.count(Kind.DICTIONARY, words[1], exists=words[1] in ctx.service(Dictionaries).words)
        ctx.propagate()
        ctx.replicate(*words)
    return count


@command("FT.DICTADD", GROWS, _NAME, _TERMS, since="1.4.0")
@on_all_nodes
def add_terms(ctx: Context, words: list[bytes]) -> Reply:
    """Adds terms to a dictionary. Returns how many are new."""
    return _changed(ctx, words, ctx.service(Dictionaries).add(words[1], words[2:]))


@command("FT.DICTDEL", WRITES, _NAME, _TERMS, since="1.4.0")
@on_all_nodes
def delete_terms(ctx: Context, words: list[bytes]) -> Reply:
    """Deletes terms from a dictionary. Returns how many were there."""
    return _changed(ctx, words, ctx.service(Dictionaries).remove(words[1], words[2:]))


@command("FT.DICTDUMP", READS, _NAME, since="1.4.0", complexity="O(N log N)")
def dump_terms(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the terms of a dictionary."""
    return SetReply(sorted(ctx.service(Dictionaries).words.get(words[1], ())))


@command("FT.SPELLCHECK", READS, *_SPELLCHECK, since="1.4.0", complexity="O(N) for N terms in the index")
def spellcheck(ctx: Context, words: list[bytes]) -> Reply:
    """Returns corrections for the words of a query that no document contains."""
    from ..spelling import SpellCheck

    check = SpellCheck(ctx, words)

    def steps() -> Steps[Reply]:
        yield from check.parse()
        request = [b"_FT.SPELLCHECK", *words[1:], b"DIALECT", b"%d" % check.options.dialect]
        findings = yield from of_all_shards(ctx, request, check.find())
        return (yield from check.reply(findings, ctx.resp3))

    return ctx.run_steps(steps())


@command("_FT.SPELLCHECK", READS, *_SPELLCHECK, internal=True)
def spellcheck_shard(ctx: Context, words: list[bytes]) -> Reply:
    """This shard's part of FT.SPELLCHECK."""
    from ..spelling import SpellCheck

    check = SpellCheck(ctx, words)

    def steps() -> Steps[Reply]:
        yield from check.parse()
        return (yield from packed(check.find()))

    return ctx.run_steps(steps())
