"""Finds the anomalies of a history in which clients append unique numbers to lists, and read them.

A list's final value is the order of its writes, so each read shows which transactions came before it and which after.
The history is strictly serializable if these dependencies and real time together have no cycle. This is the list-append
check of Jepsen's Elle.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from math import inf

from .history import Key, Operation, Outcome, Step, Transaction


def anomalies(history: Sequence[Transaction], final: Mapping[Key, list[int]]) -> dict[str, list[str]]:
    """The cases of each kind of anomaly. ``final``: the lists after the end."""
    check = _Check(history, final)
    for key in final:
        check.order_writes(key)
    happened = [transaction for transaction in history if check.has_happened(transaction)]
    for transaction in happened:
        check.order_steps(transaction)
    check.order_in_time(happened)
    check.find_cycle()
    return dict(check.found)


def in_words(found: Mapping[str, list[str]]) -> str:
    """The first case of each kind of anomaly; empty if there is none."""
    return "\n".join(f"{kind}: {cases[0]}" for kind, cases in found.items())


def contradiction(operations: Iterable[Operation], key: int, final: list[int]) -> str:
    """Why the operations on one key, whose list ends as ``final``, are not linearizable; empty if they are."""
    name, history = Key(f"key {key}"), []
    lengths = {value: length for length, value in enumerate([None, *final])}
    for each in (each for each in operations if each.key == key):
        if each.reads:
            step = Step(name, seen=final[: lengths[each.value]] if each.value in lengths else [each.value])
        else:
            step = Step(name, each.value)
        history.append(
            Transaction([step], each.began, each.ended, Outcome.DONE if each.ended < inf else Outcome.UNKNOWN)
        )
    return in_words(anomalies(history, {name: final}))


class _Check:
    def __init__(self, history: Sequence[Transaction], final: Mapping[Key, list[int]]) -> None:
        self.found: dict[str, list[str]] = defaultdict(list)
        self._final = final
        self._writers = {(step.key, step.number): each for each in history for step in _appends(each)}
        self._places = {(key, number): at for key, numbers in final.items() for at, number in enumerate(numbers)}
        self._graph: TopologicalSorter[object] = TopologicalSorter()

    def _order(self, first: object, second: object) -> None:
        if first is not None and second is not None and first is not second:
            self._graph.add(second, first)

    def order_writes(self, key: Key) -> None:
        numbers = self._final[key]
        for number, times in Counter(numbers).items():
            if (key, number) not in self._writers:
                self.found["a number that nobody wrote"].append(f"{number} in {key.name}")
            elif times > 1:
                self.found["a repeated write"].append(f"{number} of {self._writers[key, number]}")
        for earlier, later in pairwise(numbers):
            self._order(self._writers.get((key, earlier)), self._writers.get((key, later)))

    def has_happened(self, transaction: Transaction) -> bool:
        present = {(step.key, step.number) in self._places for step in _appends(transaction)}
        if transaction.outcome is Outcome.REFUSED and True in present:
            self.found["a write that was refused"].append(str(transaction))
        elif present == {True, False}:
            self.found["a partial transaction"].append(str(transaction))
        elif transaction.outcome is Outcome.DONE and False in present:
            self.found["a lost write"].append(str(transaction))
        else:
            return transaction.outcome is Outcome.DONE or True in present
        return False

    def order_steps(self, transaction: Transaction) -> None:
        self._order(transaction.follows, transaction)
        lengths: dict[Key, int] = {}  # as its earlier steps have left them
        for step in transaction.steps:
            key, numbers = step.key, self._final[step.key]
            if step.number is None and step.seen is None:  # its reply never came
                continue
            if step.number is not None:
                before = self._places[key, step.number]
                after = before + 1
                if step.length not in (None, after):
                    self.found["a wrong length"].append(f"{step.length} instead of {after} for {step}: {transaction}")
            elif step.seen == numbers[: len(step.seen)]:
                before = after = len(step.seen)
                if before:
                    self._order(self._writers.get((key, numbers[before - 1])), transaction)
                if before < len(numbers):
                    self._order(transaction, self._writers.get((key, numbers[before])))
            else:
                self.found["a read that was undone"].append(f"{transaction}: {key.name} ends as {numbers}")
                continue
            if lengths.get(key, before) != before:
                self.found["a change within a transaction"].append(f"at {step}: {transaction}")
            lengths[key] = after

    def order_in_time(self, happened: list[Transaction]) -> None:
        """Each follows those that ended before it began. A chain of numbered moments keeps the edges few."""
        done = sorted((each for each in happened if each.outcome is Outcome.DONE), key=lambda each: each.ended)
        moments = [each.ended for each in done]
        for moment, transaction in enumerate(done):
            self._order(transaction, moment)
            self._order(moment, moment + 1)
        for transaction in happened:
            if before := bisect_left(moments, transaction.began):
                self._order(before - 1, transaction)

    def find_cycle(self) -> None:
        try:
            self._graph.prepare()
        except CycleError as error:
            members = [str(each) for each in error.args[1] if isinstance(each, Transaction)]
            self.found["a cycle"].append(" before\n      ".join(members))


def _appends(transaction: Transaction) -> list[Step]:
    return [step for step in transaction.steps if step.number is not None]
