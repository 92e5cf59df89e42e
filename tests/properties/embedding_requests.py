"""Requests for values that are embedded in their keys' entries."""

from random import Random


def a_request(rng: Random) -> list[bytes]:
    key = rng.choice((b"{a}1", b"{a}2", b"{a}" + b"k" * 300))
    field = (b"%d" % rng.randrange(24)) * rng.choice((1, 1, 1, 16))
    short = rng.choice((b"", b"7", b"v" * 31, b"v" * 32, b"v" * 64))
    text = rng.choice((short, b"v" * 1024, b"v" * rng.choice((4094, 4095, 65536, 65537))))
    on_hash = [[b"HSET", field, short]] * 4 + [[b"HSET", field, short, b"1", short], [b"HSETNX", field, short]]
    on_hash += [[b"HINCRBY", field, b"-100"], [b"HDEL", field], [b"HGET", field], [b"HGETALL"], [b"HSCAN", b"0"]]
    on_string = [[b"SET", text], [b"SET", text, b"KEEPTTL"], [b"SETEX", b"9", text], [b"INCR"], [b"GET"], [b"DEL"]]
    on_string += [[b"GETSET", text], [b"STRLEN"], [b"MSET", text, key, short], [b"APPEND", short]]
    on_hash += [[b"HSET", field, rng.choice((text, b"v" * 3000))], [b"HEXPIRE", b"9", b"FIELDS", b"1", field]]
    member, index = (
        rng.choice((field, field, b"%d" % rng.randrange(-(2**40), 2**40), short)),
        b"%d" % rng.randrange(-9, 9),
    )
    ends, score = rng.choices((b"LEFT", b"RIGHT"), k=2), b"%a" % rng.choice((rng.random() * 1e9, 0.5, 3, -0.0, 1e-9))
    other = rng.choice((b"{a}1", b"{a}2"))
    on_list = [[b"LPUSH", member, text], [b"RPUSH", member], [b"RPUSH", short, short], [b"LPOP"], [b"RPOP"], [b"LPOP"]]
    on_list += [
        [b"LMOVE", other + b"l", *ends],
        [b"LSET", index, text],
        [b"LREM", index, short],
        [b"LTRIM", index, b"-2"],
    ]
    on_list += [[b"LRANGE", index, b"-1"], [b"LINDEX", index], [b"LPOS", short], [b"LINSERT", b"AFTER", short, text]]
    on_set = [[b"SADD", member], [b"SADD", index, field], [b"SREM", field], [b"SPOP"], [b"SMOVE", other + b"s", field]]
    on_set += [
        [b"SMEMBERS"],
        [b"SISMEMBER", member],
        [b"SRANDMEMBER", b"2"],
        [b"SSCAN", b"0", b"COUNT", b"3"],
        [b"DEL"],
    ]
    on_zset = [
        [b"ZADD", score, member],
        [b"ZADD", b"GT", b"CH", score, field, index, short],
        [b"ZINCRBY", score, field],
    ]
    on_zset += [[b"ZREM", field], [b"ZPOPMIN"], [b"ZREVRANGE", index, b"-1", b"WITHSCORES"], [b"ZRANK", field]]
    on_zset += [[b"ZRANGEBYSCORE", score, b"inf"], [b"ZREMRANGEBYSCORE", b"0.5", b"3"], [b"ZSCAN", b"0"], [b"DEL"]]
    on_any = [[b"EXPIRE", b"50"], [b"PERSIST"], [b"TYPE"], [b"PTTL"], [b"DUMP"]]
    suffix, requests = rng.choice([(b"h", on_hash), (b"", on_string), (b"l", on_list), (b"s", on_set), (b"z", on_zset)])
    name, *words = rng.choice(requests * 3 + on_any)
    return [name, key + (suffix if rng.random() < 0.98 else b"h"), *words]
