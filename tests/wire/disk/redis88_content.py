"""Data in the formats of Redis 8.8."""

from typing import Any

from tests.support.wire import Client

LONG = "x" * 9000
COMMON = f"""
    RPUSH list@ {LONG} a {LONG}
    SADD set@ {LONG} a
    ZADD zset@ 1.5 {LONG} 2 a
    HSET hash@ a {LONG}
    HSETEX timed@ PXAT 4000000000000 FIELDS 2 a 1 b 2
    HSETEX timed-long@ PXAT 4000000000000 FIELDS 1 a {LONG}
    MSETEX 2 one@ 1 two@ 2 EX 5000
    SET one@ 3 IFEQ 1
"""
REDIS_ONLY = f"""
    HPEXPIREAT timed@ 4000000000001 FIELDS 1 a XX
    HSETEX timed@ FIELDS 1 b 3 PXAT 4000000000002
    INCREX limit@ BYINT 5 UBOUND 3 SATURATE EX 5000
    DELEX two@
    ARSET array@ 3 short {LONG} -7 1.5 1.0 -0.0 0.000003 4611686018427387904.0 3821.6253536353415 ''
    ARMSET array@ 5000 far
    ARRING ring@ 3 a b c d
    XADD jobs@ 1-1 a 1
    XADD jobs@ 2-1 a 2
    XCFGSET jobs@ IDMP-DURATION 5000
    XADD jobs@ IDMP producer first * a 3
    XADD jobs@ IDMP producer first * a 3
    XADD jobs@ MAXLEN 100 IDMPAUTO producer * a 4
    XGROUP CREATE jobs@ g 0
    XREADGROUP GROUP g worker STREAMS jobs@ >
    XNACK jobs@ g FATAL IDS 1 2-1
    XNACK jobs@ g SILENT IDS 1 1-1
"""


def contents(client: Client) -> dict[bytes, Any]:
    """All keys, with what their digests leave out."""
    found: dict[bytes, Any] = {}
    for key in client.must("KEYS", "*"):
        found[key] = [client("DEBUG", "DIGEST-VALUE", key), client("PEXPIRETIME", key)]
        if key.startswith(b"timed"):  # Valkey's digest differs
            found[key] = [client("HMGET", key, "a", "b"), client("HPEXPIRETIME", key, "FIELDS", 2, "a", "b")]
        elif key.startswith(b"jobs"):
            found[key] += [client("XINFO", "STREAM", key)[14:22], client("XPENDING", key, "g", "-", "2-1", 9)]
        elif key.startswith((b"array", b"ring")):
            found[key].append(client("ARNEXT", key))
    return found
