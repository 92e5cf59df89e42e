"""Random requests of a client and of the administrator, on few keys, so that clients meet."""

from dataclasses import dataclass
from itertools import count
from random import Random
from typing import Final

type Request = list[str]


def _listed(text: str) -> list[str]:
    return [item.strip() for item in text.strip().replace("\n", ",").split(",")]


#: A single letter stands for a random word (``Requests._word``): a capital for a key of that type, K for any key.
COMMANDS: Final = _listed("""
    GET S, GET S, MGET S S, STRLEN S, GETRANGE S n n, SET S v, SET S v, SET S v NX, SET S v XX GET, SET S v KEEPTTL
    SET S v EX t, SETEX S t v, GETEX S EX t, GETEX S PERSIST, GETEX S, GETDEL S, GETSET S v, SETNX S v, APPEND S v
    INCR S, DECRBY S n, SETRANGE S u v, MSET S v S v, MSETNX S v S v, MSETEX 2 S v S v EX t, SET S v IFEQ v
    DELEX S IFNE v, SETBIT S u 1, GETBIT S u, BITCOUNT S, BITFIELD S INCRBY u8 u n, BITOP OR S S S, PFADD P m, PFCOUNT P
    DEL K, DEL K K, UNLINK K, EXISTS K K, TYPE K, TOUCH K, EXPIRE K t, EXPIRE K 0, PERSIST K, RENAME S S, RENAMENX L L
    COPY H H REPLACE, MOVE K d, SORT L ALPHA, SORT L ALPHA STORE L, SORT_RO L ALPHA
    HSET H m v, HSET H m v m v, HSETNX H m v, HGET H m, HMGET H m m, HDEL H m m, HLEN H, HEXISTS H m, HGETALL H
    HINCRBY H m n, HEXPIRE H t FIELDS 1 m, HPERSIST H FIELDS 1 m, HGETDEL H FIELDS 1 m
    LPUSH L m, RPUSH L m m, LPUSHX L m, LPOP L, RPOP L u, LLEN L, LRANGE L n n, LINDEX L n, LSET L n m, LREM L n m
    LTRIM L n n, LPOS L m, LINSERT L BEFORE m m, LMOVE L L LEFT RIGHT, RPOPLPUSH L L, LMPOP 2 L L LEFT
    SADD E m, SADD E m m, SREM E m, SISMEMBER E m, SCARD E, SMEMBERS E, SMOVE E E m, SINTER E E, SUNION E E
    SINTERCARD 2 E E, SUNIONSTORE E E E, SDIFFSTORE E E E
    ZADD Z n m n m, ZADD Z XX CH n m, ZADD Z GT n m, ZINCRBY Z n m, ZREM Z m, ZSCORE Z m, ZCARD Z, ZRANK Z m
    ZRANGE Z n n WITHSCORES, ZPOPMIN Z, ZREMRANGEBYRANK Z n n, ZUNIONSTORE Z 2 Z Z, ZDIFF 2 Z Z, ZRANGESTORE Z Z 0 -1
    XADD X i m v, XADD X MAXLEN u i m v, XLEN X, XRANGE X - + COUNT u, XTRIM X MAXLEN u, XDEL X j, XACK X g j
    XGROUP CREATE X g 0 MKSTREAM, XGROUP DESTROY X g, XREADGROUP GROUP g m COUNT 1 STREAMS X >, XREAD STREAMS X X j j
    XPENDING X g, ARSET A u v, ARGET A u, ARDEL A u, ARINSERT A v, ARCOUNT A, PUBLISH c v, SPUBLISH c v, PING
""")
#: Without XREAD, whose keys Redis tracks anew at each attempt.
BLOCKING: Final = _listed("""
    BLPOP L 0, BRPOP L L 0, BLMOVE L L LEFT RIGHT 0, BLMPOP 0 1 L RIGHT, BZPOPMIN Z Z 0
    XREADGROUP GROUP g m BLOCK 0 STREAMS X >
""")
WAKING: Final = _listed("RPUSH L m, ZADD Z n m, XADD X i m v")
OF_THE_CONNECTION: Final = _listed(
    "WATCH K, WATCH K, SELECT d, SELECT 0, UNWATCH, CLIENT CACHING YES, CLIENT CACHING NO"
)
RULES: Final = _listed("""
    +@all, +@all, +@all, +@read, +@write, -@read, -@write, -@list, -@blocking, -get, -set, -del, -eval, -multi, -exec
    -watch, -publish, -blpop, -xgroup, ~*, ~a:*, ~b:*, ~*1, %R~*, %R~b:*, %W~b:*, resetkeys, allchannels, &news
    (+@read ~b:*), (+@write %W~* &*), (+eval +mset +lmove ~*2), clearselectors
""")
#: Without BCAST NOLOOP, which Redis does not apply to scripts.
TRACKING: Final = _listed("ON, ON, ON OPTIN, ON OPTOUT, ON BCAST, ON BCAST PREFIX a:, OFF")
EVENTS: Final = ("", "", "KEA", "KEA", "EA", "K$lh", "Egezxst", "KEAn", "EAm")
#: The order of their replies is not defined.
UNORDERED: Final = frozenset({"SMEMBERS", "SINTER", "SUNION", "HGETALL"})
USERS: Final = ("one", "two")

PAGE: Final = "a:page"  #: the prefix of large keys that exist only to be evicted
_NEW_PAGE: Final = (
    "redis.call('SETRANGE', KEYS[1], 1e5, 1) redis.call('EXPIRE', KEYS[1], 1e6) redis.call('STRLEN', KEYS[1])"
)
_CALL: Final = "return redis.pcall(unpack(ARGV))"


@dataclass
class Speaker:
    """What a client may send next."""

    user: str
    resp3: bool
    in_multi: bool = False


class Requests:
    """The requests of one seed. If ``eviction`` is "pages", clients write and read pages, and no other key expires."""

    def __init__(self, rng: Random, eviction: str) -> None:
        self._rng, self._eviction, self._pages = rng, eviction, eviction == "pages"
        self._entry, self._page_numbers = 0, count()
        fit = [command for command in COMMANDS if not (self._pages and "t" in command.split())]
        self._commands = [*rng.sample(fit, rng.choice((25, 60, len(fit)))), *WAKING, "DEL K"]

    def _word(self, letter: str, *, mistakes: bool = False) -> str:
        """``mistakes``: perhaps a key of another type. Never one that clients block on, because a client that has lost
        its permission meanwhile is refused when its key changes, but by Redis only when it could be served."""
        rng = self._rng
        if letter.isupper():
            kind = rng.choice("SHLEZXA") if letter == "K" else letter
            if mistakes and letter != "P" and rng.random() < 0.02:
                kind = rng.choice("SHEA")
            return f"{rng.choice('aab')}:{kind}{rng.randint(1, 2)}"
        if letter == "v" and rng.random() < 0.02:
            return "x" * rng.choice((100, 5_000, 17_000, 70_000))
        self._entry += letter == "i"
        choices = {
            "v": ("1", "7", "text", ""),
            "m": "12pq",
            "n": range(-2, 4),
            "u": range(4),
            "t": range(10**6, 10**7),
            "d": "01",
            "c": ("news", "sport"),
            "i": (f"{self._entry}-0",),
            "j": (f"{max(0, self._entry - rng.randrange(6))}-0",),
        }
        return str(rng.choice(choices.get(letter, letter)))

    def one_of(self, templates: list[str]) -> Request:
        """A request after one of these templates."""
        words, mistakes = self._rng.choice(templates).split(), templates is self._commands
        return [self._word(word, mistakes=mistakes) if len(word) == 1 else word for word in words]

    def _command(self, *, queued: bool) -> Request:
        rng = self._rng
        if self._pages and rng.random() < 0.1:
            return ["EVAL", _NEW_PAGE, "1", f"{PAGE}{next(self._page_numbers)}"]
        scripted = rng.random() < 0.1
        words = self.one_of(self._commands)
        while (queued or scripted) and words[0] in UNORDERED:
            words = self.one_of(self._commands)
        if scripted:
            return [
                rng.choice(("EVAL", "EVAL", "EVAL_RO")),
                _CALL,
                *rng.choice((["0"], ["1", self._word("K")])),
                *words,
            ]
        return words

    def tracking(self, speaker: Speaker) -> Request:
        """A request that chooses a mode of client-side caching."""
        # Redis does not tell a NOLOOP client of the keys that are evicted just before its command.
        modes = [*TRACKING, "ON NOLOOP"] if self._eviction != "squeeze" else TRACKING
        if speaker.user != "default":  # Before 8.10, Redis also broadcasts the keys that a user may not read.
            modes = [mode for mode in modes if "BCAST" not in mode]
        return ["CLIENT", "TRACKING", *self.one_of(modes)]

    def pipeline(self, speaker: Speaker) -> list[Request]:
        """What a client sends at once. Only the last request may block."""
        rng, requests = self._rng, []
        if speaker.resp3 and not (speaker.in_multi or self._pages) and rng.random() < 0.02:  # pages go at any time
            return [["CLIENT", "TRACKING", "OFF"], self.tracking(speaker)]
        for _ in range(rng.choice((1, 1, 1, 2, 2, 4, 8, 40))):
            luck = rng.random()
            if speaker.in_multi and luck < 0.3:
                speaker.in_multi = False
                requests.append(["EXEC" if luck < 0.27 else "DISCARD"])
            elif speaker.in_multi:
                blocking = luck > 0.97 and speaker.user == "default"  # the others' MULTI may have been refused
                requests.append(self.one_of(BLOCKING) if blocking else self._command(queued=True))
            elif luck < 0.04:
                speaker.in_multi = True
                requests.append(["MULTI"])
            elif luck < 0.08:
                requests.append(self.one_of(OF_THE_CONNECTION))
            elif luck < 0.09 and speaker.resp3 and speaker.user == "default":  # new rules would disconnect the others
                requests.append(self.one_of(["SUBSCRIBE c", "UNSUBSCRIBE c"]))
            elif luck < 0.11:
                return [*requests, self.one_of(BLOCKING)]
            else:
                requests.append(self._command(queued=False))
        return requests

    def administration(self, speakers: list[Speaker], blocked: int) -> Request:
        """A change that concerns all clients. After SWAPDB, ``blocked`` clients are served in no defined order."""
        rng, luck = self._rng, self._rng.random()
        # At EXEC, Redis does not check the keys of queued commands against new rules.
        users = sorted(set(USERS) - {speaker.user for speaker in speakers if speaker.in_multi})
        if users and luck < 0.6:
            return ["ACL", "SETUSER", rng.choice(users), *rng.choices(RULES, k=rng.randint(1, 3))]
        if users and luck < 0.75:
            return ["ACL", "SETUSER", rng.choice(users), "+@all", "~a:*", "clearselectors"]
        if luck < 0.92:
            return ["CONFIG", "SET", "notify-keyspace-events", rng.choice(EVENTS)]
        flushes = [] if self._pages else ["FLUSHDB", "FLUSHALL", *["SWAPDB 0 1"] * (blocked < 2)]
        return self.one_of(["SCRIPT FLUSH", *flushes])
