"""Processes of real cluster clients that keep using a cluster, and what each of them notices."""

import os
import random
import re
import select
import subprocess
import threading
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from itertools import count, cycle
from pathlib import Path
from typing import Final, NamedTuple

from shardkv.keyspace.slots import SLOT_COUNT, key_slot
from tests.support.processes import wait_for

from .libraries import Program

#: Each of these keys holds its name in capitals.
CONSTANTS: Final = [f"constant:{number}" for number in range(90)]
PATIENCE: Final = 120
#: What can go wrong. A short scan has missed keys without an error.
KINDS: Final = "failed", "wrong", "crash", "failed scan", "short scan"
FAILED, WRONG, CRASH, FAILED_SCAN, SHORT_SCAN = KINDS


class Habit(NamedTuple):
    """How an application uses its client. One with ``few_keys`` has one in each shard, so it is seldom redirected."""

    mode: str
    requests: tuple[str, ...]
    pause: float
    few_keys: bool = False


HABITS: Final = (
    Habit("default", ("get", "incr"), 0.2),
    Habit("default", ("incr",), 0.7, few_keys=True),
    Habit("replicas", ("get", "get", "get", "pipeline"), 0.2),
    Habit("replicas", ("get",), 0.5, few_keys=True),
)


class Access(NamedTuple):
    """How a client reaches a cluster. ``folder`` has the certificates."""

    seeds: Sequence[str]
    password: str
    folder: Path
    has_tls: bool


class Harm(NamedTuple):
    """One thing that a client has noticed. ``text`` has N in place of numbers."""

    client: str
    mode: str
    step: str
    kind: str
    text: str


def one_in_each_third(keys: Sequence[str]) -> list[str]:
    return list({key_slot(key.encode()) * 3 // SLOT_COUNT: key for key in keys}.values())


class Application:
    """One process, which gets one request at a time. If it crashes, or hangs for ``patience`` seconds, another is
    started."""

    _numbers = count()

    def __init__(self, client: str, program: Program, habit: Habit, access: Access, patience: float) -> None:
        self._patience = patience
        self.client, self.habit, self.step = client, habit, "start"
        self.harm: list[Harm] = []
        self.requests = 0
        self.wants_scan = False
        self._program, self._access, number = program, access, next(self._numbers)
        choose = one_in_each_third if habit.few_keys else list
        self._keys, self._counters = choose(CONSTANTS), choose([f"counter:{number}:{each}" for each in range(30)])
        self._counted: Counter[str] = Counter()
        self._random = random.Random(number)
        self._process: subprocess.Popen[bytes] | None = None
        self._ending = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Application:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ending.set()
        if (process := self._process) is not None:
            process.kill()
        self._thread.join()

    def _run(self) -> None:
        requests = cycle(self.habit.requests)
        while not self._ending.is_set():
            with self._launch() as self._process:
                is_running = bool(self._read_line())
                while not self._ending.wait(self.habit.pause) and is_running:
                    is_running = self._scan() if self.wants_scan else self._send(next(requests))
                self._process.kill()

    def _launch(self) -> subprocess.Popen[bytes]:
        access = self._access
        settings = {"PASSWORD": access.password, "TLS": "yes" * access.has_tls}
        with (access.folder / f"{self.client}.log").open("ab") as log:
            return subprocess.Popen(
                [*self._program.command, self.habit.mode, *access.seeds],
                cwd=access.folder,
                env=os.environ | self._program.environment | settings,
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
            )

    def _note(self, kind: str, text: str) -> None:
        if not self._ending.is_set():
            shown = re.sub(r"\d[\d.:]{2,}", "N", text)[:120]
            self.harm.append(Harm(self.client, self.habit.mode, self.step, kind, shown))

    def _read_line(self) -> str:
        """The next line, or nothing if the process has crashed or hangs."""
        has_line = select.select([self._process.stdout], [], [], self._patience)[0]
        line = self._process.stdout.readline().decode().strip() if has_line else ""
        if not line:
            self._note(CRASH, f"exit status {self._process.wait()}" if has_line else "it hangs")
        return line

    def _ask(self, request: str, key: str) -> str:
        with suppress(BrokenPipeError):
            self._process.stdin.write(f"{request} {key}\n".encode())
        if (reply := self._read_line()).startswith("-"):
            self._note(FAILED_SCAN if request == "scan" else FAILED, reply[1:])
        return reply

    def _scan(self) -> bool:
        reply = self._ask("scan", "constant:*")
        if reply.startswith("+") and reply != f"+{len(CONSTANTS)}":
            self._note(SHORT_SCAN, f"{reply[1:]} of {len(CONSTANTS)} keys")
        self.wants_scan = False
        return bool(reply)

    def _send(self, request: str) -> bool:
        """A reply is wrong if a constant has another value, or if a counter has not grown."""
        key = self._random.choice(self._counters if request == "incr" else self._keys)
        reply = self._ask(request, key)
        if request == "incr" and reply[1:].isdigit():
            if int(reply[1:]) <= self._counted[key]:
                self._note(WRONG, "a counter has not grown")
            self._counted[key] = int(reply[1:])
        elif reply.startswith("+") and reply != f"+{key.upper()}":
            self._note(WRONG, f"{request} gave {reply[1:]!r}")
        self.requests += 1
        return bool(reply)


class Applications(list[Application]):
    """All applications of one cluster."""

    def begin(self, step: str) -> None:
        """Name the step to which further harm belongs."""
        for each in self:
            each.step = step

    def go_on(self, requests: int = 3) -> None:
        """Wait until each has sent so many more requests, or has come to harm, which can take a timeout each time."""
        before = [(each, each.requests, len(each.harm)) for each in self]
        wait_for(
            lambda: all(each.requests >= sent + requests or len(each.harm) > harm for each, sent, harm in before),
            2 * PATIENCE,
            "all clients go on",
        )

    def scan(self) -> None:
        """Have each scan the whole cluster."""
        for each in self:
            each.wants_scan = True
        wait_for(lambda: not any(each.wants_scan for each in self), 2 * PATIENCE, "all clients have scanned")

    @property
    def harm(self) -> list[Harm]:
        return [harm for each in self for harm in each.harm]


@contextmanager
def running(
    programs: Mapping[str, Program], access: Access, habits: Sequence[Habit] = HABITS, patience: float = PATIENCE
) -> Iterator[Applications]:
    """Run each program with each habit that it can have. The cluster must have the ``CONSTANTS``."""
    applications = Applications()
    with ExitStack() as stack:
        for client, program in programs.items():
            own = [
                Application(client, program, habit, access, patience) for habit in habits if habit.mode in program.ways
            ]
            Applications(map(stack.enter_context, own)).go_on(1)  # All at once would starve the nodes.
            applications += own
        yield applications
