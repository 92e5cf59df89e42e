"""Clients that run one transaction after the other. They never repeat a request, so each number is written once."""

import re
import threading
import time
from collections import Counter, deque
from contextlib import closing, nullcontext, suppress
from itertools import count
from random import Random
from typing import Final

from tests.faults.registers import Caller
from tests.faults.world import TAGS
from tests.support.history import TAKEN, Form, Key, Outcome, Step, Transaction
from tests.support.wire import Client, Word
from tests.support.wire_replies import NULL_ARRAY, Refusal, Reply

from .deployments import Deployed

PATIENCE: Final = 5.0  #: seconds without a reply
PAUSE: Final = 0.05  #: between a client's transactions, on average
APPENDS: Final = 40  #: to a key, before another takes its place
#: The slots of ``TAGS`` are the ones that move.
_TAGS: Final = (*TAGS, *TAGS, *"defghi")
#: After these errors nothing may have changed. Any other is an anomaly.
_CHANGES_NOTHING: Final = re.compile(r"(EXECABORT .*: )?(CLUSTERDOWN|TRYAGAIN|LOADING|NOREPLICAS|MOVED|ASK) ")
#: ARGV has a command, a key or its number, and an argument for each step. Recovery must repeat TIME and math.random.
_SCRIPT: Final = """
local replies = {}
for i = 1, #ARGV, 3 do
  local name, key = ARGV[i], KEYS[tonumber(ARGV[i + 1]) or 0] or ARGV[i + 1]
  if name == 'LRANGE' then replies[#replies + 1] = redis.call(name, key, 0, -1)
  elseif name == 'GET' then replies[#replies + 1] = redis.call(name, key)
  else
    replies[#replies + 1] = redis.call(name, key, ARGV[i + 2])
    if i == 4 then redis.call('EXPIRE', key, 1e6 + math.random(1e6) + redis.call('TIME')[2]) end
  end
end
return replies
"""
LIBRARY: Final = f"#!lua name=histories\nredis.register_function('steps', function(KEYS, ARGV) {_SCRIPT} end)"


class Refused(Exception):
    """An error reply."""


def _checked(reply: Reply) -> Reply:
    if isinstance(reply, Refusal):
        raise Refused(reply.text)
    return reply


class Workload:
    """The clients, from ``with`` to its end, with their keys and their history."""

    def __init__(self, world: Deployed, seed: int) -> None:
        self.world = world
        self.history: list[Transaction] = []
        self.surprises: Counter[str] = Counter()  #: replies that no client should get
        self.over = threading.Event()
        self.numbers = count(TAKEN + 1)
        self.recent: deque[Key] = deque(maxlen=4)  #: keys that are written once
        self.started = time.strftime("%H:%M:%S")
        self._began = time.monotonic()
        self._appends: Counter[Key] = Counter()
        rng = Random(seed)
        self._active = [self.new_key(rng, form) for form in 8 * [Form.LIST] + 4 * [Form.TEXT]]
        # One on each host, which can be cut off with it, and some that stay with the majority.
        sides = [*world.deployment.hosts, *4 * ["right"]]
        clients = [_Client(self, side, Random(f"{seed} {number}")) for number, side in enumerate(sides)]
        clients += [_Resident(self, host, Random(f"{seed} {host}")) for host in world.deployment.hosts]
        self._threads = [threading.Thread(target=client.run, daemon=True) for client in clients]

    def __enter__(self) -> Workload:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *exc: object) -> None:
        self.over.set()
        for thread in self._threads:
            thread.join()

    def now(self) -> float:
        """Seconds since the start."""
        return time.monotonic() - self._began

    @property
    def done(self) -> int:
        """How many transactions have succeeded."""
        return sum(transaction.outcome is Outcome.DONE for transaction in self.history)

    def new_key(self, rng: Random, form: Form) -> Key:
        """A key that nobody has used."""
        return Key(f"{{{rng.choice(_TAGS)}}}:{form.value}:{next(self.numbers)}", form)

    def pick(self, rng: Random, *forms: Form) -> Key:
        """One of the keys that clients compete for."""
        at = rng.choice([at for at, key in enumerate(self._active) if key.form in forms])
        if self._appends[self._active[at]] >= APPENDS:
            self._active[at] = self.new_key(rng, self._active[at].form)
        return self._active[at]

    def append(self, key: Key) -> Step:
        """A step that appends a new number."""
        self._appends[key] += 1
        return Step(key, next(self.numbers))


class _Client:
    """Each form of a request is a method, which calls ``_begin`` before it sends what belongs to the history."""

    def __init__(self, load: Workload, side: str, rng: Random) -> None:
        self._load, self._side, self._rng = load, side, rng
        self._open: list[Transaction] = []
        self._origin = ""
        self._forms = {
            self.multi: 6,
            self.watch: 3,
            self.script: 5,
            self.single: 4,
            self.pipeline: 2,
            self.redirected: 2,
        }
        self._forms |= {self.mget: 2, self.mset: 1, self.lmove: 2, self.rename: 1, self.copy: 1}
        self._caller = Caller(load.world.addresses, rng.choice(load.world.addresses), rng, "CLIENT", "CAPA", "redirect")

    def run(self) -> None:
        load, rng = self._load, self._rng
        hosts, entrances, network = load.world.deployment.hosts, load.world.entrances, load.world.network
        with network.inside(self._side) if network else nullcontext(), closing(self._caller):
            while not load.over.wait(PAUSE):
                place = entrances[hosts.index(self._side)] if self._side in hosts else rng.choice(entrances)
                with suppress(OSError), Client(*place, timeout=PATIENCE) as self._link:
                    self._link("HELLO", rng.choice((2, 3)))
                    for _ in range(rng.randrange(20, 200)):
                        if load.over.wait(rng.expovariate(1 / PAUSE)) or not self._transact(place):
                            break

    def _transact(self, place: tuple[str, int]) -> bool:
        """Returns whether the connection is still of use."""
        (form,) = self._rng.choices([*self._forms], [*self._forms.values()])
        self._open, self._origin = [], f"{form.__name__} at {place[0]}:{place[1]}"
        outcome = Outcome.UNKNOWN
        try:
            form()
            outcome = Outcome.DONE
        except Refused as refusal:
            outcome = self._judge(str(refusal))
        except OSError:
            pass
        except Exception as fault:  # a thread's exception would go unnoticed
            self._load.surprises[f"{form.__name__}: {fault!r}"] += 1
        for transaction in list(self._open):
            self._end(transaction, outcome)
        return outcome is Outcome.DONE

    def _judge(self, error: str) -> Outcome:
        if _CHANGES_NOTHING.match(error):
            return Outcome.REFUSED
        self._load.surprises[f"{self._origin.split()[0]}: {error}"] += 1
        return Outcome.UNKNOWN

    def _begin(self, steps: list[Step]) -> list[Step]:
        self._open.append(Transaction(steps, self._load.now(), origin=self._origin))
        return steps

    def _end(self, transaction: Transaction, outcome: Outcome) -> None:
        transaction.ended, transaction.outcome = self._load.now(), outcome
        self._open.remove(transaction)
        self._load.history.append(transaction)

    def _steps(self, most: int, writes: float = 0.5) -> list[Step]:
        load, rng, steps = self._load, self._rng, []
        for _ in range(rng.randint(min(2, most), most)):
            key = load.pick(rng, Form.LIST, Form.TEXT)
            if rng.random() < writes:
                steps.append(load.append(key))
            else:
                steps.append(Step(rng.choice(load.recent) if load.recent and rng.random() < 0.3 else key))
        return steps

    def _ask(self, *words: Word) -> Reply:
        return _checked(self._link(*words))

    def _execute(self, requests: list[tuple[Word, ...]]) -> Reply:
        replies = self._link.pipeline([("MULTI",), *requests, ("EXEC",)])
        for reply in replies if isinstance(replies[-1], Refusal) else ():
            _checked(reply)
        return replies[-1]

    @staticmethod
    def _take(steps: list[Step], replies: Reply) -> None:
        for step, reply in zip(steps, replies, strict=True):
            step.take(reply)

    # ---- forms

    def multi(self) -> None:
        steps = self._begin(self._steps(5, self._rng.choice((0, 0.5, 0.5, 1))))
        self._take(steps, self._execute([step.request() for step in steps]))

    def watch(self) -> None:
        """The reads are outside MULTI, and belong to the transaction only by WATCH."""
        reads, writes = self._steps(2, 0), self._steps(self._rng.choice((1, 2)), 1)
        self._ask("WATCH", *(step.key.name for step in reads))
        self._take(reads, [self._ask(*step.request()) for step in reads])
        self._begin(reads + writes)
        replies = self._execute([step.request() for step in writes])
        if replies is None or replies is NULL_ARRAY:
            self._end(self._open[0], Outcome.REFUSED)
        else:
            self._take(writes, replies)

    def script(self) -> None:
        """It declares none, one or all of its keys."""
        steps = self._begin(self._steps(5))
        keys = [step.key.name for step in steps[: self._rng.choice((0, 1, 5, 5))]]
        arguments: list[Word] = []
        for number, step in enumerate(steps, 1):
            name, key, argument, *_ = *step.request(), ""
            arguments += [name, number if number <= len(keys) else key, argument]
        head = self._rng.choice((("EVAL", _SCRIPT), ("EVAL", _SCRIPT), ("FCALL", "steps")))
        self._take(steps, self._ask(*head, len(keys), *keys, *arguments))

    def single(self) -> None:
        (step,) = self._begin(self._steps(1))
        step.take(self._ask(*step.request()))

    def redirected(self) -> None:
        """As a cluster-aware client, at the nodes' own ports."""
        (step,) = self._begin(self._steps(1))
        step.take(_checked(self._caller.ask(step.key.name.partition(":")[0], *step.request())))

    def pipeline(self) -> None:
        """Each request is a transaction of its own. Those of one slot have an order."""
        steps, latest = self._steps(8), {}
        for step in steps:
            self._begin([step])
        replies = self._link.pipeline([step.request() for step in steps])
        for transaction, step, reply in zip(list(self._open), steps, replies, strict=True):
            if isinstance(reply, Refusal):
                self._end(transaction, self._judge(reply.text))
            else:
                step.take(reply)
                tag = step.key.name.partition(":")[0]
                transaction.follows, latest[tag] = latest.get(tag), transaction

    def mget(self) -> None:
        keys = [self._load.pick(self._rng, Form.TEXT) for _ in range(3)]
        keys += [key for key in list(self._load.recent) if key.form is Form.TEXT]
        self._take(self._begin([*map(Step, keys)]), self._ask("MGET", *(key.name for key in keys)))

    def mset(self) -> None:
        steps = self._begin([self._load.append(self._load.new_key(self._rng, Form.TEXT)) for _ in range(3)])
        self._load.recent.extend(step.key for step in steps)
        self._ask("MSET", *(word for step in steps for word in step.request()[1:]))

    def _move_to(self, target: Key) -> tuple[str, str, Step]:
        """Make a list of one number, and begin the transaction that moves it."""
        source, push = self._load.new_key(self._rng, Form.SOURCE), self._load.append(target)
        self._ask("RPUSH", source.name, str(push.number))
        self._load.recent.append(source)
        self._begin([Step(source, TAKEN), push])
        return source.name, target.name, push

    def lmove(self) -> None:
        *keys, push = self._move_to(self._load.pick(self._rng, Form.LIST))
        name, *timeout = self._rng.choice((("LMOVE",), ("BLMOVE", 0)))
        assert int(self._ask(name, *keys, "LEFT", "RIGHT", *timeout)) == push.number

    def rename(self) -> None:
        *keys, push = self._move_to(self._load.new_key(self._rng, Form.LIST))
        self._load.recent.append(push.key)
        self._ask("RENAME", *keys)

    def copy(self) -> None:
        """Read a list by way of a copy in another slot."""
        (step,) = self._begin([Step(self._load.pick(self._rng, Form.LIST))])
        copy = self._load.new_key(self._rng, Form.LIST)
        step.take(self._execute([("COPY", step.key.name, copy.name), copy.reading(), ("DEL", copy.name)])[1])


class _Resident(_Client):
    """Uses only the keys of its host's node, so it goes on at full speed when the two are cut off from the others."""

    def __init__(self, load: Workload, side: str, rng: Random) -> None:
        super().__init__(load, side, rng)
        self._forms = {self.local: 1}
        self._home = load.world.addresses[load.world.deployment.hosts.index(side)]

    def local(self) -> None:
        with Client(*self._home, timeout=PATIENCE) as link:
            (step,) = self._begin(self._steps(1))
            _, reply = link.pipeline([("CLIENT", "CAPA", "redirect"), step.request()])
        if isinstance(reply, Refusal) and reply.code == "MOVED":
            self._open.clear()
        else:
            step.take(_checked(reply))
