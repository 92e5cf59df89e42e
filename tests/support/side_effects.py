"""What a request does beside its reply and its data: how it marks keys as used, and what INFO counts for it."""

import re

from tests.faults.boundaries.cases import KEYS, command_examples, requests_for, split
from tests.support.engine_client import decode_all

#: With these options, each use of a key adds one to its LFU counter.
OPTIONS = ["lfu-log-factor", 0, "lfu-decay-time", 0]
WRONG_VALUE = b"of another type"
WRAPPERS = {
    "alone": lambda words: [words],
    "in MULTI": lambda words: [["MULTI"], words, ["EXEC"]],
    "in a script": lambda words: [["EVAL", "return redis.pcall(unpack(ARGV))", 0, *words]],
}
#: Requests whose condition fails or whose target exists, which the examples of the boundary tests lack.
_FURTHER = """
SET s v NX | SET s v XX | SET s v XX GET | SET s v NX GET | SET s v IFEQ w | SET s v PXAT 1 | MSETEX 1 s v NX
MSETEX 1 s v XX | RENAME s s2 | RENAMENX s s2 | RENAME s s | COPY s s2 | COPY s s2 REPLACE | RESTORE s 0 <DUMP>
RESTORE s 0 <DUMP> REPLACE | EXPIRE s 100 | EXPIRE s 100 XX | PEXPIREAT s 4000000000000 | LMOVE l l LEFT RIGHT
SET s v IFNE w | DELEX s IFEQ w | DELEX s IFNE w | SET s v IFNE w EX 100 | SET s v NX EX 100 | LTRIM l 0 -1
APPEND s v | SETRANGE s 1 v | SUNIONSTORE e2 e | ZUNIONSTORE z2 1 z | SORT l ALPHA STORE l2 | BITOP NOT s2 s
"""
#: These wait if their keys are missing, act on a connection or a database, or are for debugging.
_LEFT_OUT = ("BL", "BR", "BZ", "XREAD", "TS.READ", "WATCH", "SWAPDB", "PFDEBUG")
#: Each key looks as if it had been used often, and long ago.
_AGE_KEYS = """
for _, key in ipairs(redis.call('KEYS', '*')) do
  redis.call('RESTORE', key, math.max(redis.call('PTTL', key), 0), redis.call('DUMP', key), 'REPLACE', ARGV[1], 100)
end
"""
_COUNTERS = re.compile(
    r"^(keyspace_hits|keyspace_misses|total_error_replies|total_commands_processed|errorstat_\w+):(\S+)"
    r"|^(cmdstat_\S+):(calls=\d+),.*(rejected_calls=\d+,failed_calls=\d+)",
    re.MULTILINE,
)


def situations():
    """Yield pairs of a setup and a request: each example as it is, with missing and wrong keys, and with bad words."""
    further = [split(line) for line in re.split(r"[|\n]", _FURTHER) if line.strip()]
    further = [([one for key in _keys_in(words) for one in requests_for(key, "setup")], words) for words in further]
    examples = [each for each in command_examples() if each.setup and not each.needs_cluster]
    for setup, words in [*further, *((each.setup, each.words) for each in examples)]:
        yield setup, words
        if words[0].decode().startswith(_LEFT_OUT):
            continue
        yield [], words
        yield [[b"RPUSH" if key[0] in "sip" else b"SET", key, WRONG_VALUE] for key in _keys_in(words)], words
        yield setup, [*words, b"nonsense"]
        for at in [at for at, word in enumerate(words) if re.fullmatch(rb"-?[\d.]+", word)][-1:]:
            yield setup, [*words[:at], b"x", *words[at + 1 :]]


def may_wait(words):
    return words[0].decode().startswith(_LEFT_OUT)


def _keys_in(words):
    return [key for key in dict.fromkeys(word.decode("latin-1") for word in words[1:]) if key in KEYS]


def pipeline_of(kv):
    """Give an engine the ``pipeline`` of a client of a server."""
    return lambda requests: decode_all(kv.pipeline(*requests))


def side_effects(pipeline, policy, setup, requests, words):
    """Run ``requests``, and return INFO's counters and what OBJECT says about each key among the ``words``."""
    question, names = "FREQ" if policy.endswith("lfu") else "IDLETIME", list(dict.fromkeys(words[1:]))
    options = ["CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", policy, *OPTIONS]
    pipeline([["FLUSHALL"], options, *setup, ["EVAL", _AGE_KEYS, 0, question], ["CONFIG", "RESETSTAT"]])
    info = ["INFO", "stats", "commandstats", "errorstats"]
    text, *answers = pipeline([*requests, info, *(["OBJECT", question, name] for name in names)])[len(requests) :]
    counters = {"".join(found).lower() for found in _COUNTERS.findall(text if isinstance(text, str) else text.decode())}
    if question == "IDLETIME":
        answers = [None if seconds is None else "idle" if seconds > 50 else "used" for seconds in answers]
    return counters | {(name, answer) for name, answer in zip(names, answers, strict=True) if answer is not None}
