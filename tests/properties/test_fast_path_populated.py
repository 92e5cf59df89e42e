"""The fast path equals the Python commands where its handlers need existing data, which random histories rarely
build."""

from itertools import product
from random import Random

import pytest

from tests.support.engine_client import EngineClient, FastPathClient

from .fast_path_comparison import compare, state

#: In a template, ``$name`` is one of these, ``a|b`` one of the alternatives, and a comma separates words.
CHOICES = {
    "set": "ints|wide|words|mixed|large|huge|ints|words|mixed|none|text",
    "zset": "few|odd|many|long|few|odd|many|none|words",
    "geo": "places|places|world|world|odd|none|text",
    "member": "m1|m2|m3|m7|m30|none",
    "unit": "m|km|km|KM|ft|mi|yd",
    "length": "0|30|150.5|900|25000|1e300|-1",
    "detail": "|||WITHDIST|withcoord|WITHHASH|ASC|DESC|COUNT,3|COUNT,0|COUNT,2,ANY|COUNT|FROMMEMBER,m1",
    "string": "text|number|{text}1|{text}2|other",
    "element": "1|2|300|-70000|a|b|123456789012345678|9223372036854775807|" + "x" * 700,
    "value": "1|7|0.5|5.3e-05|x|" + "|".join("v" * size for size in (64, 65, 140, 900, 9000)),
    "id": "1|2|3|123456789012345678901234|" + "7" * 70,
    "time": "0|1|2|1798284497.0666018|7365773287297023|1.7976931348623157e308|1e-400|inf|-inf|x",
    "option": "||||NX|xx|GT|LT|CH|INCR",
    "index": "0|1|3|-1|-4|40|-40|x",
    "overflow": "||OVERFLOW,SAT|overflow,sat|OVERFLOW,FAIL|OVERFLOW,WRAP",
    "encoding": "u1|i1|u5|i5|u8|i16|u33|i59|u60|i62|u62|u63|i64",
    "offset": "0|0|3|13|#1|#7|900",
    "number": "0|1|-1|15|16|-17|255|70000|999999999999999999|-999999999999999999",
    "hash": "small|table|table|tokens|tokens|timed|job|job|task|task|text",
    "field": "a|b|1|m1|m2|m3|m40",
    "ttl": "EX,1|ex,100|PX,5|PX,900|px,90000|EXAT,9999999999|PXAT,70368744177663|PXAT,70368744177664|PX,0|EXAT,1|EX,-1",
    "when": "|||NX|xx|GT|GT|LT|LT|NX,XX",
    "place": "0|1|2|9|300|510|511|512|513|700|1199|5000",
}
TEMPLATES = {
    "sets": [
        "SINTER|SUNION|SDIFF $set $set",
        "SINTER|SUNION|SDIFF $set $set $set",
        "SINTER|SUNION|SDIFF $set",
        "SINTER|SUNION|SDIFF $set" + " words|words|mixed|mixed|large" * 12 + " $set",
        "SINTERCARD 2|2|2|0|1|3 $set $set ||LIMIT,1|limit,0|LIMIT,150|LIMIT,-1|LIMIT",
    ],
    "sorted sets": [
        "ZUNION|ZINTER|ZDIFF 2|2|2|1|3 $zset $zset |WITHSCORES",
        "ZUNION|ZINTER 2 $zset $zset WEIGHTS 0|-0|1|-2|0.1 0|3|1|inf AGGREGATE SUM|min|MAX|COUNT|no WITHSCORES",
        "ZUNION|ZINTER|ZDIFF 3 $zset $zset $zset WITHSCORES |||AGGREGATE|WEIGHTS,1,2|AGGREGATE,COUNT",
        "ZUNION|ZINTER 11" + " few|odd|many" * 10 + " $zset WITHSCORES WEIGHTS" + " 0.1|-3|1e15" * 11,
        "ZINTERCARD 2|2|2|0|1|3 $zset $zset ||LIMIT,1|limit,0|LIMIT,150|LIMIT,-1|LIMIT|long",
        "ZRANGE $zset $index $index BYSCORE|REV |BYSCORE|REV",
        "ZRANDMEMBER $zset $index |WITHSCORES|no",
    ],
    "bitfields": [
        "BITFIELD $string $overflow SET|INCRBY $encoding $offset $number",
        "BITFIELD other" + " $overflow SET|incrby $encoding $offset $number" * 3 + " GET $encoding $offset",
        "BITFIELD|BITFIELD_RO text|number|other|none|words GET $encoding $offset $overflow GET $encoding $offset",
        "BITFIELD|BITFIELD_RO other INCRBY u8 0 1 |GET,u8|SET,u8,0|GET,u64,0|GET,u8,#|GET,u8,-1|OVERFLOW,NO,GET,u8,0",
        "DEL|GET|OBJECT,ENCODING|BITFIELD|bitfield_ro|BITFIELD\x7fRO $string",
    ],
    "geo": [
        "GEOPOS $geo $member |m1",
        "GEODIST $geo $member $member $unit",
        "GEOSEARCH $geo FROMMEMBER $member BYRADIUS $length $unit $detail $detail $detail",
        "GEOSEARCH $geo $detail FROMLONLAT 10.5|180|-179.9|181 40|41.25|-85 BYBOX $length $length $unit $detail",
        "GEOSEARCH $geo FROMMEMBER $member BYBOX $length $length km WITHDIST",
    ],
    "scans": [
        "SSCAN $set $index ||COUNT,200|COUNT,0|MATCH,m1*",
        "ZSCAN $zset $index ||COUNT,200|COUNT",
        "HSCAN small|table|timed|text|none $index ||COUNT,200|NOVALUES",
    ],
    "field times": [
        "HSETEX $hash |||FNX|fxx $ttl FIELDS 1 $field $value",
        "HSETEX $hash |||FNX|FXX $ttl FIELDS 2|2|2|2|1|3 $field 1|x $field 7|y",
        "HSETEX $hash |KEEPTTL|NX,EX,9|EX,9,FNX FIELDS 1 $field 1 ||EX,9",
        "HGETEX $hash $ttl FIELDS 2|2|2|2|1|0 $field $field",
        "HEXPIRE|HPEXPIRE $hash 0|5|900|900|90000|-1|x|999999999999999999 $when FIELDS 2 $field $field",
        "HEXPIREAT|HPEXPIREAT $hash 1|9999999999|9999999999999 $when fields|FIELDS|FIELD 1 $field",
        "HSET|HSETNX|HINCRBY|HINCRBYFLOAT $hash $field 1",
        "HGET|HMGET|HDEL|HEXISTS $hash $field",
        "HLEN|HGETALL|OBJECT,ENCODING $hash",
        "DEL job|task",
        "CONFIG SET hash-max-listpack-entries 2|128|128",
    ],
    "keys": [
        "SET $string $element |PX,5|EX,100",
        "INCRBYFLOAT $string 0.5|-1.25|3|1e3|x|5.3e-05|-1e-99|1e-5000|7e-|1e-1x",
        "APPEND $string ab",
        "COPY $string $string |REPLACE|replace|DB,1",
        "RENAME|LCS $string $string",
        "COPY|RENAME text|words text|words",
        "DUMP|BITCOUNT|OBJECT,ENCODING|object,freq $string",
    ],
    "lists": [
        "LPUSH|RPUSH|LPOS list|queue $element",
        "LSET list|queue $index $element",
        "LMOVE list|queue list|queue LEFT|RIGHT LEFT|RIGHT",
        "OBJECT ENCODING list|queue",
        "CONFIG SET list-max-listpack-size -1|-1|8|128",
    ],
    "job hashes": [
        "HSET|HMSET|HSETNX|HINCRBY|HINCRBYFLOAT job|job|task|table|text a|b|c $value",
        "HSET job|task|table a|b $value b|c $value",
        "HDEL job|task|table|timed|text a|b|c |a|b,c|a,a",
        "HGETALL|OBJECT,ENCODING|DUMP|HLEN job|task",
        "HRANDFIELD tokens|table|timed ||3",
        "DEL|UNLINK job|none task|none|job |timed|large",
        "CONFIG SET hash-max-listpack-entries 1|128|128",
    ],
    "job lists": [
        "LPUSH|RPUSH wait|active $id ||2",
        "LREM wait|active|text 0|1|-1|2|-2|x $id",
        "RPOPLPUSH wait|active wait|active",
        "LPOP|RPOP|OBJECT,ENCODING wait|active",
        "CONFIG SET list-max-listpack-size -1|-1|3",
    ],
    "job sets": [
        "SADD|SREM acks|acks|ints|words|text $id ||1|2,3|m1,m2,m3",
        "ZADD due|due|odd|long $option $option $time $id",
        "ZREM due|few|long $id |m1|1,2,3",
        "ZREMRANGEBYSCORE|ZCOUNT|ZRANGEBYSCORE|ZREVRANGEBYSCORE due|none|odd|long|text $time $time",
        "ZREMRANGEBYRANK due|none|few|long|text $index $index",
    ],
    "job events": [
        "XADD events ||MAXLEN,~,5|MAXLEN,9 * a $id",
        "XADD events * a 1",
        "XADD events |MAXLEN,~,5 *" + " $element $id" * 40,
        "XADD results * 1|a|b $value ||b,2|300,-70000",
        "DEL|DUMP|XINFO,STREAM|MEMORY,USAGE results",
        "XTRIM events|events|none|text MAXLEN|maxlen|MINID |~|~|= $index |||LIMIT,1",
        "CONFIG SET stream-node-max-entries 2|3|100",
    ],
    "copies": [
        "COPY words|words|ints|few|small|text|list twin REPLACE",
        "COPY words twin REPLACE",
        "SUNIONSTORE|SINTERSTORE twin words|ints",
        "SMOVE words|twin|ints twin|words m1|m2|m3|1",
        "SADD|SREM|APPEND|RPUSH|ZREM|HDEL words|twin|few|small|list|text m1|m2|m3|a",
        "HSET|HINCRBY|ZINCRBY|SETRANGE|LSET twin|small|few|text 0|1 1|2",
        "DUMP words|twin|few|small|text|list",
    ],
    "arrays": ["ARDEL|ARDELRANGE array $place $place", "ARSET array $place a b c d e f", "ARSCAN array $place $place"],
    "server": [
        "TIME|DBSIZE|CLIENT,ID|command,count|RANDOMKEY ||x",
        "CONFIG GET maxmemory|MAXMEMORY|save|slaveof|include|none|maxc* ||port",
        "WAIT 0|-1|x 0|5|-1",
        "SET $string 1 |EX,100",
    ],
}


def population(rng: Random) -> list[list[bytes]]:
    """Requests that create each type in each of its encodings."""

    def repeated(pattern: str, count: int) -> str:
        return " ".join(pattern.format(n=n, x=rng.uniform(-85, 85), d=rng.randrange(100)) for n in range(count))

    lines = [
        "MSET text abcabba number 1234",
        "SADD ints -3 0 1 2 300",
        f"SADD wide 1 -3 {-(2**63)} {2**63 - 1}",
        "SADD words m1 m2 m3",
        f"SADD mixed m1 1 01 -3 {2**63 - 1}",
        "SADD large 2 " + repeated("m{n}", 200),
        "SADD huge 1 " + repeated("m{n}", 1100),
        "ZADD few 1 m1 1 m10 0.1 m2 10000000 m3 100000000000000 m4",
        "ZADD odd inf m1 -inf m2 -0 m3 1e300 m7",
        "ZADD many " + repeated("{x} m{n}", 150),
        "ZADD long " + repeated("{d} m{n}", 1100),
        "GEOADD places " + repeated("10.{d} 40.{n} m{n}", 60),
        "GEOADD world " + repeated("{d} {x} m{n}", 1100),
        "HSET small a 1 b 2",
        "HSET table " + repeated("m{n} {d}", 1100),
        "HSETEX timed PX 15 FIELDS 1 a 1",
        "HSETEX tokens EX 100 FIELDS 140 " + repeated("m{n} {d}", 140),
        "ARSET array 0 " + repeated("{n}", 1200),
    ]
    return [line.encode().split() for line in lines]


def filled_in(template: str, rng: Random) -> list[bytes]:
    """A random request of this form."""
    parts = (CHOICES[part[1:]] if part[0] == "$" else part for part in template.split())
    return [word.encode() for part in parts for word in rng.choice(part.split("|")).split(",") if word]


@pytest.mark.parametrize("variant", ["RESP2", "RESP3", "maxmemory"])
@pytest.mark.parametrize("family", TEMPLATES)
def test_fast_path_equals_plain_commands_on_existing_data(family: str, variant: str) -> None:
    rng = Random(f"{family} {variant}")
    steps: list[list[list[bytes]] | int] = [population(rng)]
    for pause in (1, 10, 2000, 10):
        steps += [pause, [filled_in(rng.choice(TEMPLATES[family]), rng) for _ in range(80)]]
    resp3 = variant == "RESP3"
    compare(FastPathClient(resp3=resp3), steps, [b"PING"], resp3, heard=resp3, accounted=variant == "maxmemory")


@pytest.mark.parametrize("resp3", [False, True])
def test_algebra_finds_equal_members_across_all_forms(resp3, seed):
    rng = Random(seed)
    integers = [b"%d" % number for number in (*range(-20, 140), 2**40, 2**63 - 1, -(2**63))]
    texts = [b"007", b"-0", *(letter * size for letter in (b"\0", b"\xff") for size in range(40)), b"x" * 300]
    requests = []
    for key, (pool, size) in enumerate(product((integers, integers + texts), (1, 30, 100, 160))):
        members = rng.sample(pool, size)
        entries = [word for member in members for word in (rng.choice([b"1", b"0.1", b"inf", b"-inf"]), member)]
        requests += [[b"SADD", b"s%d" % key, *members], [b"ZADD", b"z%d" % key, *entries]]
    for operation in (b"UNION", b"INTER", b"DIFF") * 40:
        keys = rng.choices(range(8), k=rng.choice((2, 2, 3, 8)))
        requests.append([b"S" + operation, *(b"s%d" % key for key in keys)])
        requests.append([b"Z" + operation, b"%d" % len(keys), *(b"z%d" % key for key in keys), b"WITHSCORES"])
    compare(FastPathClient(resp3=resp3), [requests], [b"PING"], resp3)


@pytest.mark.parametrize("policy", ["allkeys-lfu", "allkeys-lrm"])
def test_times_of_fields_are_the_same_in_transactions_and_scripts(policy: str, seed: int) -> None:
    rng = Random(seed)
    steps: list[list[list[bytes]] | int] = [population(rng)]
    for pause in (1, 20, 900, 20) * 2:
        alone, queued, called = ([filled_in(form, rng) for form in TEMPLATES["field times"]] for _ in range(3))
        scripts = [[b"EVAL", b"return redis.pcall(unpack(ARGV))", b"0", *words] for words in called]
        steps += [pause, [*alone, [b"MULTI"], *queued, [b"EXEC"], *scripts]]
    compare(FastPathClient(), steps, [b"PING"], False, heard=True, accounted=True, policy=policy)


def test_many_hashes_are_scheduled_and_counted_alike(seed: int) -> None:
    rng = Random(seed)
    forms = ["HSETEX {} PX 5|50|900 FIELDS 1 a|b 1", "HPEXPIRE {} 5|50|900 FIELDS 1 a|b", "HSET {} a|b 1"]
    forms += ["SADDEX s{} PX 50|900 MEMBERS 1 a"]
    fast_path, plain = FastPathClient(), EngineClient()
    for _ in range(8):
        requests = [filled_in(rng.choice(forms).format(rng.randrange(60)), rng) for _ in range(60)]
        assert fast_path.pipeline(*requests) == plain.pipeline(*requests)
        assert state(fast_path) == state(plain)
        timed = sum(value.next_expiry is not None for _, value in plain.db.items())
        for kv in (fast_path, plain):
            assert b"subexpiry=%d\r" % timed in kv.raw("INFO", "keyspace")
            kv.wait(10)
    fast_path.db.hash_times.check()


def test_scan_finds_the_same_keys_of_each_type() -> None:
    more = ["INCR count", "APPEND grown a", "APPEND grown b", "RPUSH list a", "XADD stream * f v", "BF.ADD bloom a"]
    more += ["SADDEX members EX 9 MEMBERS 1 a", "HSET record a " + "x" * 100]
    types = ["string", "HASH", "set", "zset", "list", "stream", "array", "mbbloom--", "none", "é"]
    forms = ["SCAN 0 TYPE {}", "SCAN 0 COUNT 99 type {}", "SCAN 9000 TYPE set TYPE {} COUNT 3", "SCAN 0 TYPE {} COUNT"]
    requests = [line.encode().split() for line in more + [form.format(name) for form in forms for name in types]]
    compare(FastPathClient(), [population(Random(1)), requests], [b"PING"], False)


def test_a_member_moves_from_a_set_to_its_copy() -> None:
    kv = FastPathClient()
    kv("SADD", "set", "a", "b")
    kv("COPY", "set", "twin")
    assert [kv("SMOVE", "set", "twin", "a"), kv("SCARD", "set"), kv("SCARD", "twin")] == [1, 1, 2]


@pytest.mark.parametrize("accounted", [False, True])
def test_large_collections_are_emptied_element_by_element(accounted: bool) -> None:
    rng = Random(1)
    steps: list[list[list[bytes]] | int] = [population(rng), [[b"SREM", b"huge", b"1"]]]
    templates = ("SREM huge m{}", "HDEL table m{}", "ZREM world m{}", "ZPOPMIN long")
    numbers = rng.sample(range(1101), 1101)
    for part in (numbers[:50], numbers[50:1000], numbers[1000:]):
        steps.append([template.format(number).encode().split() for number in part for template in templates])
    compare(FastPathClient(), steps, [b"PING"], False, accounted=accounted)


def test_client_info_is_the_same_in_each_state() -> None:
    changes = "PING; CLIENT SETNAME a; SELECT 3; WATCH a b; CLIENT SETINFO LIB-NAME l; CLIENT SETINFO LIB-VER 1; "
    changes += "CLIENT NO-EVICT ON; HELLO 3; CLIENT TRACKING ON; CLIENT TRACKING OFF; SUBSCRIBE c; RESET"
    steps: list[list[list[bytes]] | int] = []
    for change in changes.encode().split(b";"):
        steps += [[change.split()], 1500, [[b"CLIENT", b"INFO"]]]
    compare(FastPathClient(), steps, [b"PING"], False)


def test_randomkey_never_returns_an_expired_key() -> None:
    client = FastPathClient()
    client.pipeline(["SET", "kept", 1], *(("SET", number, 1, "PX", 5) for number in range(20)))
    client.wait(10)
    assert client.pipeline(*[["RANDOMKEY"]] * 20) == b"$4\r\nkept\r\n" * 20


@pytest.mark.parametrize("option", ["EX", "EXAT"])
def test_negative_seconds_do_not_overflow_into_a_valid_expiry(option: str) -> None:
    reply = FastPathClient().pipeline(["SET", "key", 1, option, 10**11 - 2**64 // 1000])
    assert reply == b"-ERR invalid expire time in 'set' command\r\n"
