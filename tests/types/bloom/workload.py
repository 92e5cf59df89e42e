"""Random requests for all five types, on keys that share a hash slot."""

from collections.abc import Callable, Iterator
from functools import partial
from random import Random

_KINDS = ("bf", "cf", "cms", "topk", "td")
KEYS = [f"{{k}}{kind}{number}" for kind in _KINDS for number in (1, 2)]


def _key(kind: str, rng: Random) -> str:
    return f"{{k}}{kind}{rng.randint(1, 2)}"


def _items(rng: Random, most: int = 8) -> str:
    numbers = (int(rng.paretovariate(0.3)) % 500 for _ in range(rng.randint(1, most)))
    return " ".join("é" * (number % 11) + str(number) for number in numbers)


def _values(rng: Random) -> str:
    if rng.random() < 0.05:
        return rng.choice(
            ["1.7e308 -1.7e308", "5e-324", "-0", "7 7 7 7", "0x10", "1e-400", "1 inf", "nan", "1_0", "+.5"]
        )
    return " ".join(f"{rng.gauss(50, 30):.{rng.choice([0, 6, 15])}f}" for _ in range(rng.randint(1, 30)))


_FIELDS: dict[str, Callable[[Random], object]] = {
    **{kind: partial(_key, kind) for kind in _KINDS},
    "item": lambda rng: _items(rng, 1),
    "items": _items,
    "values": _values,
    "small": lambda rng: rng.randint(0, 4),
    "size": lambda rng: rng.randint(8, 40),
    "amount": lambda rng: rng.choice([-1, 100_001, 2**32 - 9]) if rng.random() < 0.02 else int(300 ** rng.random()) - 1,
    "fraction": lambda rng: round(rng.random(), rng.randint(1, 4)),
}
_CREATING = """
BF.RESERVE bf fraction size EXPANSION small; BF.RESERVE bf 0.01 size NONSCALING; CMS.INITBYDIM cms 37 3
CF.RESERVE cf size BUCKETSIZE small EXPANSION 1; CF.RESERVE cf size MAXITERATIONS size EXPANSION 0
TOPK.RESERVE topk size size 3 fraction; TOPK.RESERVE topk 3; TDIGEST.CREATE td COMPRESSION size
"""
_USING = """
BF.ADD bf item; BF.MADD bf items; BF.INSERT bf CAPACITY size ITEMS items; BF.EXISTS bf item; BF.MEXISTS bf items
BF.CARD bf; BF.INFO bf; BF.DEBUG bf; BF.SCANDUMP bf small; BF.EXISTS cf item; BF.LOADCHUNK bf size x
CF.ADD cf item; CF.ADDNX cf item; CF.INSERT cf ITEMS items; CF.INSERTNX cf CAPACITY size ITEMS items; CF.DEL cf item
CF.DEL cf item; CF.EXISTS cf item; CF.MEXISTS cf items; CF.COUNT cf item; CF.COMPACT cf; CF.INFO cf; CF.DEBUG cf
CF.SCANDUMP cf small; CMS.INCRBY cms item amount item amount; CMS.QUERY cms items; CMS.INFO cms
CMS.MERGE cms 2 cms cms WEIGHTS small amount; TOPK.ADD topk items; TOPK.INCRBY topk item amount item amount
TOPK.QUERY topk items; TOPK.COUNT topk items; TOPK.LIST topk WITHCOUNT; TOPK.INFO topk; TDIGEST.ADD td values
TDIGEST.ADD td values values values values; TDIGEST.MERGE td 1 td; TDIGEST.MIN td; TDIGEST.MAX td; TDIGEST.INFO td
TDIGEST.QUANTILE td fraction 0 fraction 1; TDIGEST.CDF td values; TDIGEST.RANK td values; TDIGEST.REVRANK td values
TDIGEST.BYRANK td small size; TDIGEST.BYREVRANK td small size; TDIGEST.TRIMMED_MEAN td fraction fraction
"""


def _requests(rng: Random, text: str, count: int, prefix: str = "") -> Iterator[list[bytes]]:
    templates = [line for line in text.strip().replace("\n", "; ").split("; ") if line.startswith(prefix)]
    for template in rng.choices(templates, k=count):
        yield (
            " ".join(str(_FIELDS[word](rng)) if word in _FIELDS else word for word in template.split()).encode().split()
        )


def using(rng: Random, count: int, prefix: str = "") -> list[list[bytes]]:
    """Reads and writes whose commands start with ``prefix``; a few are invalid."""
    return list(_requests(rng, _USING, count, prefix))


def workload(seed: int, count: int) -> list[list[bytes]]:
    """Requests that create small values, followed by ``count`` that use them."""
    rng = Random(seed)
    return [*_requests(rng, _CREATING, 60), *using(rng, count)]
