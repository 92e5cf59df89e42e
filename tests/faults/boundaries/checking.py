"""Sends variants of the examples to a node, and names what goes wrong.

A request must be answered without an internal error and within ``MOST_CPU_SECONDS``. If it is refused, the data are
unchanged. If it changes them, they load again from a snapshot or the AOF, and ordinary commands work on them.
"""

import re
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from random import Random

from tests.support.processes import Node, OptionValue, wait_for
from tests.support.production import APP, Production
from tests.support.wire_replies import Refusal

from .cases import Example, Request, command_examples, option_examples, split

Case = tuple[Example, Request]

MOST_CPU_SECONDS = 2.0
_INTERNAL = re.compile("internal error|see the server log|could not start")
#: Small limits keep the values that edge sizes create cheap to compare.
_COMMON: dict[str, OptionValue] = {
    "save": "",
    "enable_debug_command": "yes",
    "proto_max_bulk_len": "4mb",
    "bf_max_value_size": "4mb",
}
_LARGE_ENCODINGS = "hash_max_listpack_entries set_max_listpack_entries set_max_intset_entries zset_max_listpack_entries"
#: The options of each kind of node. "logged" is spoken to in RESP3. "production" is the manual's configuration, to
#: which the application's user sends the requests; it must not fail over.
MODES: dict[str, dict[str, OptionValue]] = {
    "plain": {},
    "logged": {
        **dict.fromkeys(_LARGE_ENCODINGS.split(), 0),
        "list_max_listpack_size": 1,
        "stream_node_max_entries": 2,
        "notify_keyspace_events": "KEA",
        "appendonly": "yes",
        "appendfsync": "no",
        "auto_aof_rewrite_percentage": 0,
    },
    "options": {},
    "production": {},
    "cluster": {"cluster_enabled": "yes", "cluster_require_full_coverage": "no"},
}
_RESET = ("CLIENT UNPAUSE", "HOTKEYS STOP", "FLUSHALL")
_DIGEST = [b"DEBUG", b"DIGEST"]


def examples(mode: str) -> list[Example]:
    if mode == "options":
        return option_examples()
    return [example for example in command_examples() if example.needs_cluster == (mode == "cluster")]


def sample(mode: str, seed: int, count: int) -> Iterator[Case]:
    """Random variants of random examples."""
    rng = Random(f"{seed}/{mode}")
    for example in rng.choices(examples(mode), k=count):
        yield example, rng.choice(list(example.variants()))


def faults(mode: str, chosen: Iterable[Case]) -> Iterator[str]:
    """One line for each case that fails. The node is replaced after it."""
    node = None
    try:
        for example, words in chosen:
            node = node or _Subject(mode)
            try:
                fault = node.check(example, words)
            except (OSError, AssertionError) as error:
                fault = repr(error)
            if fault:
                shown = " ".join(repr(word[:60])[2:-1] + "..." * (len(word) > 60) or '""' for word in words)
                yield f"{mode}: {shown}: {fault}\n{node.news()[-1500:]}".rstrip()
                node.close()
                node = None
    finally:
        if node is not None:
            node.close()


class _Subject:
    """A running node with a connection that prepares and inspects it."""

    def __init__(self, mode: str) -> None:
        self._mode = mode
        self._ending = ExitStack()
        if mode == "production":
            cluster = self._ending.enter_context(Production(**_COMMON))
            self._node = primary = cluster.primary()
            self._client = partial(primary.connect, primary.endpoint, *APP)
            self._control = cluster.at_front(timeout=60, login=[cluster.password])
        else:
            self._folder = Path(self._ending.enter_context(tempfile.TemporaryDirectory(prefix="shardkv-")))
            (self._folder / "node.conf").touch()
            self._node = Node(dir=str(self._folder), **_COMMON, **MODES[mode])
            self._node.program = (*Node.program, str(self._folder / "node.conf"))
            self._ending.enter_context(self._node)
            self._ending.callback(self._node.kill)
            self._client = self._node.client
            self._control = self._client(timeout=60)
        self._log = self._node.log_path.open(errors="replace")
        self._news = ""
        self._reset = list(map(split, _RESET))
        self._reloaded: set[object] = set()  #: digests of the data that have been loaded again
        if mode == "cluster":
            self._control.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            wait_for(lambda: "cluster_state:ok" in str(self._control("CLUSTER", "INFO")))
            self._reset += [split(f"CLUSTER ADDSLOTS {slot}") for slot in range(3)]

    def close(self) -> None:
        self._control.close()
        self._log.close()
        self._ending.close()

    def news(self) -> str:
        """What the log has got during the current case."""
        self._news += self._log.read()
        return self._news

    def check(self, example: Example, words: Request) -> str:
        """The fault of one request, or an empty string."""
        control, self._news = self._control, ""
        if self._mode == "logged":
            self._empty_log()
        before = control.pipeline([*self._reset, *example.setup, _DIGEST])[-1]
        started = self._node.cpu_seconds()
        replies = [self._send(words)]
        refused = isinstance(replies[0], Refusal)
        if self._mode == "options":
            replies += [] if refused else control.pipeline(example.use)
            control.must(*example.words)
        elif (after := control.pipeline([[b"EXISTS", *words], _DIGEST])[-1]) != before:  # EXISTS expires keys
            if refused:
                return f"it was refused with {replies[0].text[:80]!r}, but the data have changed"
            if after not in self._reloaded and not self._loads_again(after):
                return "the data do not load again as they are"
            replies += control.pipeline(example.use)
        elif not refused and example.name.startswith("FT."):  # the digest leaves out indexes
            replies += control.pipeline(example.use)
        errors = [reply.text for reply in replies if isinstance(reply, Refusal) and _INTERNAL.search(reply.text)]
        if errors or "Traceback" in self.news():
            return f"an internal error: {errors[:1]}"
        spent = self._node.cpu_seconds() - started
        return f"it took {spent:.1f} s of CPU time" if spent > MOST_CPU_SECONDS else ""

    def _send(self, words: Request) -> object:
        """The reply on a connection of its own. A request that blocks is unblocked."""
        with self._client(resp3=self._mode == "logged", timeout=60) as client:
            number, _ = client.pipeline([["CLIENT", "ID"], split("HIMPORT PREPARE fs a b")])
            client.send(*words)
            wait_for(lambda: client.pending(0.01) or self._unblock(number), 60, "a reply")
            return client.read()

    def _unblock(self, number: object) -> bool:
        """End a wait for keys or replicas. A command that runs in slices is left to finish."""
        listed = str(self._control("CLIENT", "LIST", "ID", number))
        if re.search(r"cmd=(b[lrz]|xread|wait|ts\.read)", listed):
            self._control("CLIENT", "UNBLOCK", number)
        return False

    def _loads_again(self, digest: object) -> bool:
        self._reloaded.add(digest)
        reload = [b"DEBUG", b"LOADAOF" if self._mode == "logged" else b"RELOAD"]
        return self._control.pipeline([reload, _DIGEST]) == ["OK", digest]

    def _empty_log(self) -> None:
        """The node only appends to the AOF, so it can be cut while there are no data."""
        self._control.pipeline(self._reset)
        for path in self._folder.glob("appendonlydir/*.incr.aof"):
            path.write_bytes(b"")
