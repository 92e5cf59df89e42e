"""The random writes, as templates.

Requests are separated by ``; ``. ``$k`` and ``$o`` are two keys of one kind, ``$w`` and ``$v`` words, ``$n`` a
number, ``$t`` a timestamp that grows, ``$late`` an earlier one, and ``$far`` a time that no run reaches. A request may
fail, as long as it fails in the model too.
"""

from dataclasses import dataclass
from string import Template

from tests.support.lines import requests_in

TAGS = [f"t{number}" for number in range(6)]
WORDS = ["alpha", "bravo", "delta", "echo", "kilo", "lima"]
FAR = 4_000_000_000_000


@dataclass(frozen=True)
class Kind:
    """``replacements`` delete or replace whole keys. ``reads`` show what DEBUG DIGEST-VALUE leaves out."""

    writes: tuple[str, ...]
    replacements: tuple[str, ...] = ()
    reads: tuple[str, ...] = ()


RULE = (
    "DEL $k $k:sums; TS.CREATE $k DUPLICATE_POLICY LAST LABELS all yes; TS.CREATE $k:sums LABELS all yes; "
    "TS.CREATERULE $k $k:sums AGGREGATION sum 50"
)
KINDS = {
    "string": Kind(("SET $k $n", "APPEND $k $w", "INCRBY $k $n", "SETRANGE $k 1020 $w", "MSET $k $w $o $v")),
    "bits": Kind(("SETBIT $k $n 1", "BITOP OR $o $k $o")),
    "bitmap": Kind(
        (
            "RESTORE $k 0 <bitmap>; SETBIT $k ${n}000 1",
            "BITOP XOR $o $k $o",
            "RESTORE $k 0 <bitmap>; BITFIELD $k INCRBY u9 $n 1",
        )
    ),
    "hll": Kind(("PFADD $k $w $n", "PFMERGE $o $k")),
    "hash": Kind(
        ("HSET $k title $w tag $v n $n", "HDEL $k tag", "HINCRBY $k n 1", "HPEXPIREAT $k $far FIELDS 1 title"),
        reads=("HPEXPIRETIME $k FIELDS 1 title",),
    ),
    "list": Kind(("RPUSH $k $w $v", "LPOP $k", "LMOVE $k $o LEFT RIGHT", "SORT $k ALPHA STORE $o")),
    "set": Kind(("SADD $k $w $n", "SREM $k $w", "SMOVE $k $o $w", "SUNIONSTORE $o $k $o")),
    "timed-set": Kind(
        (
            "SADDEX $k PXAT $far MEMBERS 2 $w $v",
            "SADD $k $w",
            "SPEXPIREAT $k 4000000000${n}0 MEMBERS 1 $w",
            "SPERSIST $k MEMBERS 1 $w",
            "SMOVE $k $o $w",
            "SUNIONSTORE $o $k $o",
        ),
        reads=(f"SPEXPIRETIME $k MEMBERS {len(WORDS)} {' '.join(WORDS)}",),
    ),
    "zset": Kind(
        (
            "ZINCRBY $k $n $w",
            "ZPOPMIN $k",
            "ZUNIONSTORE $o 2 $k $o",
            "GEOADD $k $n 10 $v",
            "ZMOVE $k $o MAX COUNT 2",
            "ZMOVEMEMBER $k $o NX MEMBERS 1 $w",
        )
    ),
    "stream": Kind(
        (
            "XADD $k $t-1 f $w; XGROUP CREATE $k g 0",
            "XREADGROUP GROUP g $w COUNT 2 STREAMS $k >",
            "XAUTOCLAIM $k g $w 0 0 COUNT 1 JUSTID",
        ),
        reads=("XPENDING $k g",),
    ),
    "array": Kind(("ARSET $k $n $w $v", "ARINSERT $k $w", "ARDELRANGE $k $n 99"), reads=("ARNEXT $k",)),
    "json": Kind(
        (
            'JSON.SET $k $$ {"title":"$w","tags":["$v"],"n":$n}',
            "JSON.NUMINCRBY $k $$.n 1",
            'JSON.ARRAPPEND $k $$.tags "$w"',
        )
    ),
    "series": Kind(
        ("TS.MADD $k $t $n", "TS.MADD $k $t $n $o $t 1", "TS.MADD $k $late $n", "TS.DEL $k $late $t"),
        (*[RULE] * 8, "RENAME $k:sums $o:sums", "DEL $k:sums", "TS.DELETERULE $k $k:sums"),
        reads=("TS.GET $k LATEST",),
    ),
    "bloom": Kind(("BF.MADD $k $w $n",)),
    "cuckoo": Kind(("CF.ADDNX $k $w$n", "CF.DEL $k $w$n")),
    "sketch": Kind(("CMS.INITBYDIM $k 20 3; CMS.INCRBY $k $w $n",)),
    "small-sketch": Kind(("CMS.INITBYDIM $k 20 3 CELL_SIZE 1; CMS.INCRBY $k $w $n", "CMS.INCRBY $k $w -1")),
    "topk": Kind(("TOPK.RESERVE $k 3 4 2 0.9; TOPK.ADD $k $w $v",)),
    "digest": Kind(("TDIGEST.CREATE $k; TDIGEST.ADD $k $n 1",)),
    "vectors": Kind(("VADD $k VALUES 2 $n 1 $w NOQUANT", "VREM $k $w", 'VSETATTR $k $w {"n":$n}')),
    "suggestions": Kind(("FT.SUGADD $k $w 1 PAYLOAD $v", "FT.SUGDEL $k $w")),
}
#: Replacements for every kind.
GENERIC = (
    "DEL $k",
    "UNLINK $k",
    "RENAME $k $o",
    "COPY $k $o REPLACE",
    "PEXPIREAT $k $far",
    "PERSIST $k",
    "BLESS SET $k NO-EVICT",
    "BLESS SET $k NO-EVICT; BLESS CLEAR $o NO-EVICT",
)
#: Changes of the state that all shards share.
DEFINITIONS = (
    "FT.CREATE hashes ON HASH PREFIX 1 hash: SCHEMA title TEXT tag TAG n NUMERIC",
    "FT.CREATE documents ON JSON PREFIX 1 json: SCHEMA $$.title AS title TEXT $$.tags[*] AS tag TAG $$.n AS n NUMERIC",
    "FT.DROPINDEX hashes",
    "FT.SYNUPDATE documents group $w $v",
    "FT.DICTADD words $w",
    "FT.DICTDEL words $w",
)
#: Requests to the whole cluster whose replies are compared regardless of order.
QUERIES = (
    "FT._LIST",
    "FT.DICTDUMP words",
    "FT.SEARCH hashes * NOCONTENT LIMIT 0 999",
    "FT.SEARCH hashes @tag:{$w} NOCONTENT LIMIT 0 999",
    "FT.SEARCH documents $w NOCONTENT LIMIT 0 999",
    "TS.MRANGE - + FILTER all=yes",
)


class Workload:
    """Fills in templates."""

    def __init__(self, rng):
        self._rng = rng
        self._time = 1000
        self.favourite = "string"  #: the kind of half of the writes: some faults need several in a row on one key
        self.spans = False  #: the two keys of a write are in different slots; otherwise in one

    def requests(self, template, key="", other=""):
        """The requests of a template."""
        rng = self._rng
        self._time += rng.randint(1, 5)
        word, second = rng.sample(WORDS, 2)
        values = {"k": key, "o": other, "w": word, "v": second, "n": rng.randrange(100), "far": FAR}
        text = Template(template).substitute(values, t=self._time, late=self._time - rng.randrange(300))
        return requests_in(text)

    def write(self, tag, *, replaces=True):
        """The requests of a random write to the slot of a tag."""
        rng = self._rng
        names, tags = [*KINDS, "hash", "json", *["series"] * 6, *[self.favourite] * 24], [tag, tag]
        if self.spans:  # a rule's ends have to stay in one slot
            names = [name for name in names if name != "series"]
            tags = rng.sample([tag, rng.choice([other for other in TAGS if other != tag])], 2)
        name = rng.choice(names)
        keys = [f"{name}:{{{tag}}}:{number}" for tag, number in zip(tags, rng.sample(range(2), 2), strict=True)]
        kind = KINDS[name]
        templates = kind.replacements + GENERIC if replaces and rng.random() < 0.25 else kind.writes
        return self.requests(rng.choice(templates), *keys)
