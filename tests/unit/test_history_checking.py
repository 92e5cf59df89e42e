"""The check of strict serializability, on valid and invalid histories."""

import pytest

from tests.support.anomalies import anomalies
from tests.support.history import Key, Outcome, Step, Transaction

A, B = Key("a"), Key("b")


def read(key: Key, *seen: int) -> Step:
    return Step(key, seen=list(seen))


def at(began: float, ended: float, *steps: Step, outcome: Outcome = Outcome.DONE, follows=None) -> Transaction:
    return Transaction(list(steps), began, ended, outcome, follows=follows)


def both(outcome: Outcome = Outcome.DONE) -> Transaction:
    return at(0, 9, Step(A, 1), Step(B, 2), outcome=outcome)


FIRST = at(0, 9, Step(A, 1))
RIGHT = {
    "one after the other": (
        [at(0, 1, Step(A, 1, length=1)), at(2, 3, read(A, 1), Step(A, 2), read(A, 1, 2))],
        [1, 2],
        [],
    ),
    "an overlapping read may come first": ([both(), at(1, 2, read(A), read(B))], [1], [2]),
    "an unknown outcome that has not happened": ([both(Outcome.UNKNOWN)], [], []),
    "an unknown outcome that happens late": ([both(Outcome.UNKNOWN), at(10, 11, read(A))], [1], [2]),
    "a read without a reply": ([at(0, 9, Step(B), Step(A, 1), outcome=Outcome.UNKNOWN)], [1], []),
    "a refusal": ([both(Outcome.REFUSED)], [], []),
}
WRONG = [
    ("a lost write", [both()], [], []),
    ("a partial transaction", [both(Outcome.UNKNOWN)], [1], []),
    ("a write that was refused", [both(Outcome.REFUSED)], [1], [2]),
    ("a repeated write", [both()], [1, 1], [2]),
    ("a number that nobody wrote", [both()], [1, 7], [2]),
    ("a wrong length", [at(0, 1, Step(A, 1, length=2))], [1], []),
    ("a read that was undone", [both(Outcome.UNKNOWN), at(1, 2, read(A, 1))], [], []),
    ("a change within a transaction", [at(0, 1, Step(A, 1), read(A))], [1], []),
    ("a change within a transaction", [at(0, 1, read(A, 1), Step(A, 1))], [1], []),
    ("a cycle", [both(), at(10, 11, read(A))], [1], [2]),  # a stale read
    ("a cycle", [both(), at(1, 2, read(A, 1), read(B))], [1], [2]),  # half of a transaction
    ("a cycle", [both(), at(1, 2, read(A, 1)), at(3, 4, read(B))], [1], [2]),  # time runs backwards
    ("a cycle", [both(), at(0, 9, Step(A, 3), Step(B, 4))], [1, 3], [4, 2]),  # interleaved writes
    ("a cycle", [at(0, 9, read(A), Step(B, 2)), at(0, 9, read(B), Step(A, 1))], [1], [2]),  # write skew
    ("a cycle", [at(0, 9, read(A), Step(B, 2), outcome=Outcome.UNKNOWN), at(-2, -1, Step(A, 1))], [1], [2]),  # WATCH
    ("a cycle", [FIRST, at(0, 9, Step(A, 2), follows=FIRST)], [2, 1], []),  # a pipeline out of order
]


@pytest.mark.parametrize("name", RIGHT)
def test_a_valid_history_has_no_anomaly(name: str) -> None:
    history, a, b = RIGHT[name]
    assert anomalies(history, {A: a, B: b}) == {}


@pytest.mark.parametrize(("kind", "history", "a", "b"), WRONG)
def test_each_anomaly_is_found(kind: str, history: list[Transaction], a: list[int], b: list[int]) -> None:
    assert list(anomalies(history, {A: a, B: b})) == [kind]
