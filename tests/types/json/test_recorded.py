"""JSON commands reply, notify and replicate as Redis Stack 7.4 did. docs/json.md explains the differences."""

from pathlib import Path

from tests.support.recordings import Difference, check

#: The requests that overflow, and those that see what the first of them did not change.
OVERFLOWED = r"JSON.NUM\w+ k \$\.(\* 1|big \d|i -5|i 1e2)$|JSON.GET k$"
WITHOUT_THE_KEY = (
    b":0\r\n",
    b"$-1\r\n",
    b"_\r\n",
    [[b"JSON.DEL", b"k", b"$"]],
    [[b"keymiss", b"k"]],
    [[b"new", b"k"], [b"json.set", b"k"]],
)

KNOWN = [
    Difference(
        "Redis 8.10 has these operators and functions",
        scenario=r"path \$\.a\(\)|filter \$\.(list\[\?\((!@|@\.p in |length\(|@\.n\.length\()|arr\[\?\(@==\[)",
    ),
    Difference("in Redis 8.10 any match may satisfy a comparison", scenario=r"filter \$\.list\[\?\(@\.(\.p|\*)>5"),
    Difference("in Redis 8.10 false is a condition", scenario=r"filter \$\.list\[\?\(false\)"),
    Difference("Redis 8.10 limits the nesting of a document", scenario="depth grows by SET"),
    Difference(
        "Redis 8.10 deletes a key whose root is emptied",
        scenario="delete( what nests| all members)?$",
        accept=lambda _, have: have in WITHOUT_THE_KEY,
    ),
    Difference(
        "Redis 8.10 answers an incomplete JSON.MSET with null",
        scenario="mset$",
        request=r"JSON.MSET \{t\}b \$\.q\.w",
        aspect="resp",
    ),
    Difference("in Redis 8.10 an integer overflow is an error", scenario="num(incr|mult)by$", request=OVERFLOWED),
    Difference("since Redis 8.6 JSON.CLEAR takes one path", request=r"JSON.CLEAR k \S+ \S+$", aspect="resp"),
    Difference("FPHA exists since Redis 8.8", request=r"JSON.SET k \$ 1 FPHA FP16"),
    Difference("an unknown command is refused in the words of Redis 8.8", request="JSON.SETX$", aspect="resp"),
    Difference(
        "text after the value is refused, as since Redis 8.4",
        scenario=r"""no number (0x10|1 2|1,|1_000)$|no json '(1 x|\{"a":1\}\}|\[1\]\]|nullx|truefalse|""x)'$""",
    ),
    Difference(
        "the memory reported is shardkv's",
        request="JSON.DEBUG MEMORY k",
        aspect="resp",
        accept=lambda want, have: want.split(b":")[0] == have.split(b":")[0],
    ),
    Difference("Redis returns the whole document for a path that is not UTF-8", request=r"JSON.GET k \$\.\\xff"),
    Difference("Redis drops the leading spaces of a quoted name", request=r'JSON.GET k \$\[" "\]', aspect="resp"),
    Difference(
        "Redis garbles UTF-8 in errors",
        request=r"JSON.GET k \$\.é",
        accept=lambda want, have: want.decode("latin-1") == have.decode(),
    ),
    Difference(
        "Redis does not delete a match whose name starts with that of another, or an element that matches twice",
        scenario=r"path (\$?\.?\*|\$\.\.\*|\$\.\.\[\*\]|\$\.arr\[0,0\])$",
        request=r"JSON.DEL|JSON.GET k$",
    ),
    Difference(
        "Redis does not change the members of an object that a filter matches",
        scenario=r"filter \$(\.b\[|\[|\.\.\[\?\(@\.a\))",
        request=r"JSON.DEL|JSON.GET k$",
    ),
]


def test_all_recorded_scenarios_are_answered_alike() -> None:
    check(Path(__file__).with_name("json.jsonl.gz"), KNOWN)
