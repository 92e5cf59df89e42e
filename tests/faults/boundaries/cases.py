"""The example requests, the keys that they need, and their variants with edge values."""

import re
import shlex
import struct
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from itertools import pairwise, product
from pathlib import Path

from shardkv.config import Config
from shardkv.config.schema import MODIFIABLE
from shardkv.engine.modules.tables import load_config
from tests.support.engine_client import EngineClient
from tests.support.lines import BITMAP

Request = list[bytes]

NUMBERS = [
    *(b"%d" % number for number in (0, -1, 2**31 - 1, 2**31, 2**32, 2**53, 2**63 - 1, -(2**63), 2**64 - 1, 2**64)),
    *(b"-%d" % number for number in (2**31, 2**63 - 1)),
    *b"nan inf -inf 1e308 -1e308 1e-320".split(),
    b"9" * 5000,
]
TEXTS = [b"", b"\0", b"\xff\xfe\r\n", b"a \"b' c", b"x" * 2**20]
#: For two neighbouring numbers at once.
PAIRED = [b"0", b"-1", b"%d" % (2**63 - 1), b"%d" % -(2**63), b"inf"]
VECTORS = {"<V>": struct.pack("<2f", 1, 2), "<W>": struct.pack("<2f", 3, 1)}
ODD_VECTORS = [struct.pack("<2f", float(x), float(y)) for x, y in ((0, 0), ("nan", 1), ("inf", "-inf"), (3e38, 3e38))]

#: These end the node or a connection's use, or make the node connect to an address.
_NEVER_SENT = re.compile(
    r"(SHUTDOWN|MIGRATE|REPLICAOF|SLAVEOF|FAILOVER|P?SYNC|MONITOR|DEBUG|QUIT|BG\w+|BACKUP|MODULE LOAD\w*|CONFIG SET"
    r"|CLIENT REPLY|SCRIPT DEBUG|PFSELFTEST|CLUSTER (MEET|RESET|FLUSHSLOTS))( |$)"
)
#: These move sockets or files, lock the test out, or lift the size limits under which it runs.
_NEVER_SET = re.compile(
    r"port|bind|dir$|file|pass|auth|tls|user|announce|seeds|watchdog|oom-score|^maxclients|^protected"
    r"|^proto-max|^bf-max|^client-|^maxmemory-clients"
)
_MARKED = re.compile("«(.*?)»".encode())
_HERE = Path(__file__).parent
KEYS: dict[str, dict[str, str]] = tomllib.loads((_HERE / "keys.toml").read_text())


@dataclass(frozen=True)
class Example:
    """A valid request with marks, the requests that come before it, and those that use its keys afterwards."""

    name: str
    marked: Request
    setup: list[Request]
    use: list[Request]

    @property
    def words(self) -> Request:
        return [_unmarked(word) for word in self.marked]

    @property
    def needs_cluster(self) -> bool:
        return self.name.startswith(("CLUSTER", "TRIMSLOTS"))

    def variants(self) -> Iterator[Request]:
        """The request itself, cut short after each word, and with edge values."""
        words = self.words
        yield words
        places = []  # the word's index, the text before and after the place, and what is there now
        for at in range(len(self.name.split()), len(words)):
            yield words[:at]
            if words[at] in VECTORS.values():
                yield from ([*words[:at], vector, *words[at + 1 :]] for vector in ODD_VECTORS)
            places.append((at, b"", b"", words[at]))
            word = self.marked[at]
            for part in _MARKED.finditer(word):
                places.append((at, _unmarked(word[: part.start()]), _unmarked(word[part.end() :]), part[1]))
        numeric = [place for place in places if re.fullmatch(rb"-?[\d.]+", place[3])]
        for place in places:
            for value in NUMBERS + TEXTS if place in numeric else TEXTS[:3] if place[3].isupper() else TEXTS:
                yield _filled(words, place, value)
        for one, other in pairwise(numeric):
            if one[0] != other[0]:
                yield from (_filled(_filled(words, one, x), other, y) for x, y in product(PAIRED, repeat=2))


def _unmarked(word: bytes) -> bytes:
    return _MARKED.sub(rb"\1", word)


def _filled(words: Request, place: tuple[int, bytes, bytes, bytes], value: bytes) -> Request:
    at, before, after, _ = place
    return [*words[:at], before + value + after, *words[at + 1 :]]


@cache
def _binary_words() -> dict[str, bytes]:
    kv = EngineClient()
    kv("SET", "s", "v")
    return {**VECTORS, "<BITMAP>": BITMAP, "<DUMP>": kv.raw("DUMP", "s").partition(b"\r\n")[2][:-2]}


def split(line: str) -> Request:
    return [_binary_words().get(word) or word.replace("<NL>", "\n").encode() for word in shlex.split(line)]


@cache
def requests_for(key: str, purpose: str) -> list[Request]:
    """The ``setup`` or the ``use`` of a key."""
    key = KEYS[key].get("same_as", key)
    text = KEYS[KEYS[key].get(f"{purpose}_as", key)].get(purpose, "")
    return [split(line) for line in text.replace("{key}", key).splitlines()]


def _example(name: str, marked: Request) -> Example:
    keys = dict.fromkeys(word.decode("latin-1") for word in marked[1:])
    named = dict.fromkeys(KEYS[key].get("same_as", key) for key in keys if key in KEYS)
    setup, use = ([words for key in named for words in requests_for(key, purpose)] for purpose in ("setup", "use"))
    return Example(name, marked, setup, use)


def _as_map(items: list) -> dict:
    return dict(zip(items[::2], items[1::2], strict=True))


def _from_grammar(arguments: list) -> Request:
    words = []
    for argument in map(_as_map, arguments):
        words += [argument["token"].encode()] if "token" in argument else []
        if argument["type"] in ("oneof", "block"):
            words += _from_grammar(argument["arguments"][: 1 if argument["type"] == "oneof" else None])
        elif argument["type"] != "pure-token":
            words.append(b"s" if argument["type"] == "key" else b"1")
    return words


@cache
def command_examples() -> list[Example]:
    """At least one for every command that may be sent."""
    grammars = {
        full.upper().replace("|", " "): _as_map(own).get("arguments", [])
        for name, docs in _as_map(EngineClient()("COMMAND", "DOCS")).items()
        for full, own in _as_map(_as_map(docs).get("subcommands") or [name, docs]).items()
    }
    found = []
    for line in (_HERE / "examples.txt").read_text().splitlines():
        if not line.startswith("#"):
            names, _, rest = line.partition(" ")
            for name in names.split("/"):
                with_subcommand = f"{name} {rest.partition(' ')[0]}"
                found.append(
                    _example(with_subcommand if with_subcommand in grammars else name, split(f"{name} {rest}"))
                )
    listed = {example.name for example in found}
    assert listed <= grammars.keys(), f"there are examples of unknown commands: {listed - grammars.keys()}"
    for name, grammar in grammars.items():
        if name not in listed and not _NEVER_SENT.match(name):
            found.append(_example(name, split(name) + _from_grammar(grammar)))
    return found


@cache
def option_examples() -> list[Example]:
    """CONFIG SET of each option, followed by work with the core types and CONFIG REWRITE."""
    config: Config = load_config()
    keys = ("s", "l", "e", "z", "h", "pf", "x", "ar", "newts", "j", "idx")
    work = [words for key in keys for purpose in ("setup", "use") for words in requests_for(key, purpose)]
    work += map(split, ("BF.ADD bf a", "CF.ADD cf a", "EVAL 'return 1' 0", "SLOWLOG GET", "CONFIG REWRITE"))
    return [
        Example(f"CONFIG SET {name}", [b"CONFIG", b"SET", name.encode(), config.shown(option).encode()], [], work)
        for name, option in config.options.items()
        if option.mutable is MODIFIABLE and not option.file_only and not _NEVER_SET.search(name)
    ]
