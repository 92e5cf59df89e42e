"""Requests whose replies must be the same bytes on every platform: an example of each command, and whatever depends
on how C handles numbers. ``replay.py`` sends them."""

import pickle
import re
import struct
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random
from typing import Final

from tests.faults.boundaries.cases import command_examples, split

Request = list[bytes]

#: Their replies describe the process or draw on its hash seed. They must only be of the same type.
OF_THE_PROCESS: Final = re.compile(rb"INFO|MEMORY|FT\.(INFO|PROFILE)|HOTKEYS|SLOWLOG|COMMANDLOG|LATENCY|ACL GENPASS")
_DURATION: Final = re.compile(rb"(?<=execution_time\r\n)\$\d+\r\n.*")
#: What the manual says can differ: the last digit of the C library's functions, and of ``%`` if the processor fuses it.
LAST_DIGIT: Final = (
    "EVAL \"return string.format('%.17g %.17g %.17g', math.exp(1.7), 1.1 ^ 33.3, math.sin(1e10))\" 0",
    "EVAL \"return string.format('%.17g', 1700000000.123 % 0.001)\" 0",
    "ZRANGE distances 0 -1 WITHSCORES",
)
_LUA_NUMBERS: Final = "-1 0.5 2^31 1.7e12 -1.7e12 2^53 2^63 -2^63 2^64 1/0 -1/0 0/0 -(0/0) '1700000000000' 'nan'"
_LUA_USES: Final = """
N
{N}
tostring(N)
tostring(tonumber(N))
string.format('%d|%020i|%u|%#x|%o|%5.2f|%g|%s', N, N, N, N, N, N, N, N)
string.format('%c', N)
('abc'):sub(N)
{('abc'):sub(1, N), ('abc'):byte(1, N)}
('a'):rep(math.min(3, N)):len()
bit.tohex(bit.band(N, -1))
struct.pack('<lLi8T', N, N, N, N)
{struct.unpack('<i8', struct.pack('<i8', N))}
N == N and cmsgpack.pack(N)
N == N and cmsgpack.unpack(cmsgpack.pack(N))
{pcall(cjson.encode, {N})}
N == N and redis.call('ECHO', N)
"""
_LUA_OTHERS: Final = """
tostring(tonumber('ffffffffff', 16)) .. tonumber('-1', 2) .. tonumber('0xffffffffff') .. tonumber('inf')
cjson.decode('[1700000000000]')
math.randomseed(5) or math.random(1000000)
redis.call('INCRBY', 'counter', 1700000000000)
tostring(redis.call('INCRBY', 'counter', 2^40))
string.format('%d', 'x')
string.format('%d %d', 2^40)
('%d'):format({})
tostring()
tonumber('1', 99)
string.sub()
string.sub('abc', {})
string.byte('abc', 1, {})
select(2, pcall(string.format, '%y', -1))
#cjson.encode(cjson.decode(('['):rep(900) .. (']'):rep(900)))
"""


def _commands() -> Iterator[Request]:
    for example in command_examples():
        if not example.needs_cluster:
            yield []  # a new engine
            yield from (*example.setup, example.words, *example.use)


def _scripts() -> Iterator[Request]:
    uses = [use.replace("N", f"({n})") for use in _LUA_USES.strip().splitlines() for n in _LUA_NUMBERS.split()]
    for expression in (*uses, *_LUA_OTHERS.strip().splitlines()):
        # the fast path runs a script once it is cached
        yield from [[b"EVAL", f"return {expression}".encode(), b"0"]] * 2


def _numbers(rng: Random) -> Iterator[str]:
    def real() -> float:
        return float(f"{rng.random() - 0.5:.17f}e{rng.randrange(-8, 12)}")

    def several(count: int, word: Callable[[], object]) -> str:
        return " ".join(str(word()) for _ in range(count))

    def vector() -> str:
        return struct.pack("<33f", *(rng.random() - 0.5 for _ in range(33))).hex()

    yield from ("INCRBY n 4611686018427387904", "INCRBY n 4611686018427387904", "SET a 0x:ff80", "BITCOUNT a")
    yield "BITFIELD a GET i8 0 INCRBY i5 3 100"
    yield from (f"INCRBYFLOAT f {by}" for by in ("0.1", "0.2", "1e-17", "123456789012345678.9", "1e4000"))
    yield from (f"ZADD edges {score} {score}" for score in ("1e19", "-1e19", "inf", "-0", "5e-324", "1e23"))
    yield "FT.CREATE i PREFIX 1 d: SCHEMA t TEXT n NUMERIC SORTABLE g TAG v VECTOR FLAT 6 TYPE FLOAT32 DIM 33 DISTANCE_METRIC COSINE"  # noqa: E501  one request
    for n in range(100):
        yield from (f"INCRBYFLOAT sum {real()}", f"HINCRBYFLOAT h x {real()}", f"ZINCRBY z {real()} m{n % 40}")
        yield from (f"GEOADD g {rng.random() * 20} {rng.random() * 20 + 40} p{n}", f"GEODIST g p0 p{n}")
        yield f"TS.ADD ts {1_700_000_000_000 + n * 997} {real()}"
        text = several(rng.randrange(2, 9), lambda: rng.choice(["running", "runs", "café", "dog", "dogs"]))
        yield f"HSET d:{n} t '{text}' n {real()} g {'ab'[n % 2]} v 0x:{vector()}"
        yield f"VADD vs FP32 0x:{vector()} e{n}"
    items = several(300, lambda: rng.getrandbits(60))
    counted = several(300, lambda: f"{rng.getrandbits(9)} {rng.randrange(1, 900)}")
    yield from (f"{start} {items}" for start in ("PFADD hl", "BF.MADD bf", "CF.INSERT cf ITEMS", "RPUSH l", "SADD e"))
    yield from ("GET hl", f"PFADD hl {several(4000, rng.random)}", "PFCOUNT hl")
    yield from (
        "CMS.INITBYDIM cms 200 5",
        f"CMS.INCRBY cms {counted}",
        "TOPK.RESERVE tk 5",
        f"TOPK.INCRBY tk {counted}",
    )
    yield from ("TDIGEST.CREATE td", f"TDIGEST.ADD td {several(2000, real)}", "TDIGEST.QUANTILE td 0.01 0.5 0.99")
    yield from ("ZUNION 2 z edges WEIGHTS 0.3 1.7 WITHSCORES", "GEOPOS edges 1e19 -1e19 inf", "GEOHASH edges 1e19 inf")
    yield "GEOSEARCH g FROMLONLAT 10 50 BYRADIUS 700 km ASC WITHCOORD WITHDIST"
    yield "GEOSEARCHSTORE distances g FROMLONLAT 10 50 BYRADIUS 2000 km STOREDIST"
    yield from (f"TS.RANGE ts - + AGGREGATION {name} 20000" for name in ("avg", "std.s", "twa", "sum"))
    yield from ("""JSON.SET j $ '{"a":[2.5,1e300,9007199254740993,"é"],"b":0.1}'""", "JSON.NUMINCRBY j $.b 0.2")
    yield "FT.SEARCH i 'run dog' WITHSCORES NOCONTENT"
    yield f"FT.SEARCH i '*=>[KNN 5 @v $q AS d]' PARAMS 2 q 0x:{vector()} RETURN 1 d SORTBY d DIALECT 2"
    yield "FT.AGGREGATE i * GROUPBY 1 @g REDUCE STDDEV 1 @n AS s APPLY log(@s)*exp(0.3) AS l SORTBY 2 @g ASC"
    for time in ("timefmt(1700000000,'%F %T %s %-d %e %k %P %c %x %Z')", "year(-1e9)", "timefmt(-1e9,'%s %c')"):
        yield f'FT.AGGREGATE i * APPLY "{time}" AS x LIMIT 0 1'
    yield from (f"VSIM vs FP32 0x:{vector()} WITHSCORES TRUTH", "VEMB vs e3", "SORT l ALPHA LIMIT 0 5", "DIGEST hl")
    yield from (
        f"DUMP {key}" for key in ("a", "sum", "h", "z", "hl", "g", "bf", "cf", "cms", "tk", "td", "ts", "j", "l")
    )
    yield from LAST_DIGIT


def numeric_requests() -> list[Request]:
    return [
        [bytes.fromhex(word[3:].decode()) if word.startswith(b"0x:") else word for word in split(line)]
        for line in _numbers(Random(1))
    ]


def requests() -> list[Request]:
    """An empty request stands for a new engine."""
    return [*_commands(), [], *_scripts(), *numeric_requests()]


def differences(folder: Path, here: Callable[..., object], there: Callable[..., object]) -> list[str]:
    """Replay the series with two functions that run a Python, and describe the replies that differ."""
    sent = requests()
    (folder / "requests").write_bytes(pickle.dumps(sent))
    replies = []
    for python, name in ((here, "here"), (there, "there")):
        python(Path(__file__).with_name("replay.py"), folder / "requests", folder / name)
        replies.append([_DURATION.sub(b"", reply) for reply in pickle.loads((folder / name).read_bytes())])
    excused = list(map(split, LAST_DIGIT))
    found = []
    for words, ours, theirs in zip(sent, *replies, strict=True):
        line = b" ".join(words)
        if ours != theirs and not ((OF_THE_PROCESS.match(line) or words in excused) and ours[:1] == theirs[:1]):
            found.append(f"{line[:150]!r}: {ours[:150]!r} here, {theirs[:150]!r} there")
    print(f"{len(list(filter(None, sent)))} requests")
    return found
