"""One ordinary request for each compiled handler, and the data that they need."""

import hashlib

from shardkv.persist.rdb.payload import sealed

_DATA = """
SET text hello | SET number 5 | SET timed v EX 100 | SETBIT bits 9 1 | PFADD visitors a b
HSET hash f 1 g 2 | RPUSH list a b c d | SADD set a b c | SADD other b c d | ZADD zset 1 a 2 b 3 c | ZADD ranks 1 b
GEOADD places 13.36 38.11 Palermo 15.08 37.5 Catania | ARSET array 0 1 2 3 4 | ARRING ring 4 a
XADD stream 1-1 f v | XADD stream 2-1 f v | XADD stream 3-1 f v | XGROUP CREATE stream g 0
XREADGROUP GROUP g c COUNT 2 STREAMS stream > | XNACK stream g FAIL IDS 1 2-1
XGROUP CREATE stream claiming 0 | XREADGROUP GROUP claiming c COUNT 1 CLAIM 99999 STREAMS stream >
HIMPORT PREPARE fields a b | BF.ADD bloom a | CF.ADD cuckoo a | CMS.INITBYDIM sketch 100 3 | TOPK.RESERVE top 3
TDIGEST.CREATE digest | TDIGEST.ADD digest 1 2 3 | JSON.SET json $ {"n":1,"a":[1]} | TS.ADD series 1 1
APPEND grown abc | APPEND grown d | LINSERT list AFTER a x | PFDEBUG TODENSE visitors | SREM set c | SREM other d
WATCH other | UNWATCH | SCRIPT LOAD return(1) | FUNCTION LOAD <library>
"""
_REQUESTS = """
PING | ECHO a | GET text | STRLEN text | MGET text number | SET text a | SETEX new 9 a | PSETEX new 9 a | SETNX new a
MSET a 1 b 2 | GETSET text a | GETEX text EX 9 | MSETEX 1 a 1 EX 9 | DELEX text IFEQ hello | GETRANGE text 0 1
SETRANGE grown 1 a | APPEND grown a | LCS text timed | INCR number | DECR number | INCRBY number 2 | DECRBY number 2
INCREX number | INCRBYFLOAT number 1.5 | GETBIT bits 9 | SETBIT bits 1 1 | BITPOS bits 1 | BITFIELD bits GET u8 0
BITFIELD_RO bits GET u8 0
BITOP AND new bits text | BITCOUNT bits | PFADD visitors a | PFCOUNT visitors
PFCOUNT visitors new | PFMERGE new visitors

EXISTS text | TOUCH text | TYPE text | TTL timed | PTTL timed | DEL text | UNLINK text | EXPIRE text 9 | PEXPIRE text 9
PERSIST timed | RESTORE-ASKING new 0 <payload> | SCAN 0 | RANDOMKEY | OBJECT ENCODING text | OBJECT FREQ text
DUMP text | DUMP hash | RESTORE new 0 <payload> | RESTORE hash 9 <payload> REPLACE | PEXPIRETIME timed
SCAN 0 TYPE hash | COPY text new | RENAME text new

HGET hash f | HEXISTS hash f | HSTRLEN hash f | HLEN hash | HMGET hash f g | HGETALL hash | HKEYS hash | HVALS hash
HSET hash f 2 | HMSET hash f 2 | HSETNX hash h 2 | HINCRBY hash f 1 | HDEL hash f | HSCAN hash 0
HRANDFIELD large-hash | HINCRBYFLOAT hash f 0.5 | HIMPORT SET new fields 1 2
HEXPIRE hash 9 FIELDS 1 f | HPEXPIRE hash 9000 NX FIELDS 2 f x | HEXPIREAT hash 9999999999 FIELDS 1 f
HPEXPIREAT hash 9999999999999 FIELDS 1 g | HGETEX hash EX 9 FIELDS 1 f | HSETEX hash FNX PX 9000 FIELDS 1 h 1
HSETEX new EX 9 FIELDS 2 f 1 g 2

LPUSH list a | RPUSH list a | LPOP list | RPOP list | LMOVE list list LEFT RIGHT | RPOPLPUSH list list | LLEN list
LRANGE list 0 -1 | LINDEX list 1 | LTRIM list 0 99 | LSET list 1 x | LPOS list b | LREM list -1 b

SISMEMBER set a | SMISMEMBER set a x | SCARD set | SMEMBERS set | SADD set x | SREM large-set m1 | SPOP set
SRANDMEMBER large-set | SMOVE set other a | SSCAN set 0 | SUNION set other | SINTER set other | SDIFF set other
SINTERCARD 2 set other | ZINTERCARD 2 zset ranks | ZINTERCARD 2 large-zset large-zset LIMIT 5

ZCARD zset | ZSCORE zset a | ZMSCORE zset a b | ZRANK zset a | ZREVRANK zset a | ZCOUNT zset 1 2 | ZRANGE zset 0 -1
ZREVRANGE zset 0 -1 | ZRANGEBYSCORE zset 1 2 | ZREVRANGEBYSCORE zset 2 1 | ZADD zset 4 d | ZINCRBY zset 1 a
ZREM zset a | ZPOPMIN zset | ZPOPMAX zset 2 | ZRANDMEMBER large-zset 2 | ZSCAN zset 0 | ZUNION 2 zset ranks
ZREMRANGEBYSCORE zset 1 2 | ZREMRANGEBYRANK zset 0 0
ZINTER 2 zset ranks | ZDIFF 2 zset ranks | GEOADD places 14 38 Cefalu | GEOPOS places Palermo
GEODIST places Palermo Catania | GEOSEARCH places FROMLONLAT 15 37 BYRADIUS 200 km ASC

ARGET array 1 | ARMGET array 1 2 | ARLEN array | ARCOUNT array | ARNEXT array | ARGETRANGE array 0 2 | ARINFO array
ARLASTITEMS ring 1 | ARSCAN array 0 3 | ARGREP array 0 3 EXACT 2 | AROP array 0 3 SUM | ARSET array 1 x
ARMSET array 1 x 2 y | ARINSERT array x | ARRING ring 4 b | ARSEEK array 1 | ARDEL array 1 | ARDELRANGE array 1 2

XADD stream * f v | XLEN stream | XRANGE stream - + | XREVRANGE stream + - | XREAD STREAMS stream 0
XREADGROUP GROUP g c STREAMS stream > | XACK stream g 1-1 | XNACK stream g FAIL IDS 1 1-1 | XPENDING stream g
XINFO STREAM stream | XTRIM stream MAXLEN ~ 2 | XDEL stream 2-1 | XACKDEL stream g IDS 1 1-1 | XPENDING stream g - + 9 c
XCLAIM stream g c 0 1-1 | XAUTOCLAIM stream g c 0 0 | XGROUP SETID stream g 1-1 ENTRIESREAD 1 | CLIENT LIST
XREAD BLOCK 9 STREAMS stream $ | XREAD MAXCOUNT 1 STREAMS stream 0
XREADGROUP GROUP claiming c MAXCOUNT 2 CLAIM 99999 STREAMS stream >

BLPOP missing list 1 | BRPOP list 0.5 | BZPOPMIN zset 1 | BLMOVE list new LEFT RIGHT 1 | BRPOPLPUSH list new 1
SUBSCRIBE channel | UNSUBSCRIBE channel | UNSUBSCRIBE | PUNSUBSCRIBE | WATCH text
SELECT 0 | PEXPIREAT text 99999999999999
PUBLISH channel a | MULTI | TIME | DBSIZE | CLIENT ID | CLIENT INFO | COMMAND COUNT | CONFIG GET maxmemory | WAIT 0 0
EVAL return(1) 0 | EVAL_RO return(1) 0 | EVALSHA <sha> 0 | EVALSHA_RO <sha> 0 | FCALL one 0 | FCALL_RO one 0

BF.ADD bloom b | BF.MADD bloom b c | BF.EXISTS bloom a | BF.MEXISTS bloom a b | CF.ADD cuckoo b | CF.EXISTS cuckoo a
CMS.INCRBY sketch a 1 | CMS.QUERY sketch a | TOPK.ADD top a | TDIGEST.ADD digest 4 | TDIGEST.QUANTILE digest 0.5
JSON.GET json $.n | JSON.MGET json $.n | JSON.SET json $.n 2 | JSON.NUMINCRBY json $.n 1 | JSON.ARRAPPEND json $.a 2
TS.ADD series * 2 | TS.MADD series 2 2 | TS.GET series
"""
_PLACEHOLDERS = {
    "<library>": "#!lua name=l\n"
    "redis.register_function{function_name='one', callback=function() return 1 end, flags={'no-writes'}}",
    "<payload>": sealed(b"\0\1x", 10),
    "<sha>": hashlib.sha1(b"return(1)").hexdigest(),
}


def _parse(text):
    lines = text.replace("|", "\n").splitlines()
    return [[_PLACEHOLDERS.get(word, word) for word in line.split()] for line in lines if line]


REQUESTS = _parse(_REQUESTS)
#: Those that get their reply at once, and after which the client may send any other.
INDEPENDENT = [
    words
    for words in REQUESTS
    if words[0] not in ("MULTI", "SUBSCRIBE", "BLPOP", "BRPOP", "BZPOPMIN", "BLMOVE", "BRPOPLPUSH")
    and "BLOCK" not in words
]


def fill(kv, large=True):
    """Store the keys that the requests name, in the encodings that their handlers handle."""
    for request in _parse(_DATA):
        kv(*request)
    if large:
        members = [f"m{number}" for number in range(600)]  # too many for a listpack
        kv("SADD", "large-set", *members)
        for command, key in (("HSET", "large-hash"), ("ZADD", "large-zset")):
            kv(command, key, *(word for pair in enumerate(members) for word in pair))
    kv("PFCOUNT", "visitors")  # caches the count
    kv("TDIGEST.QUANTILE", "digest", 0.5)  # merges the samples
    for script in (("EVAL", "return(1)", 0), ("FCALL", "one", 0)):  # the first call compiles it
        kv(*script)
