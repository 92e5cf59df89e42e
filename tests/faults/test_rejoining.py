"""A node that has left a cluster serves none of its old keys, and can come back at once (``rejoining.py``)."""

import random
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.faults.rejoining import SEQUENCES, play
from tests.support.oracle import Redis88
from tests.support.processes import Node

pytestmark = [pytest.mark.wire, pytest.mark.extended]


@pytest.mark.parametrize("number", range(3))
def test_a_node_that_has_left_comes_back(seed, number):
    dice = random.Random(f"{seed}/{number}")
    sequence = dice.choice(SEQUENCES)
    print(sequence)
    play(Node, sequence, dice)


@pytest.mark.long
@pytest.mark.parametrize("sequence", SEQUENCES, ids=str)
def test_every_sequence_brings_the_node_back(seed, sequence):
    play(Node, sequence, random.Random(f"{seed}/{sequence}"))


@pytest.mark.long
def test_the_same_sequences_work_on_redis(seed):
    """Redis has no voters. It can forget a node for good that is met during its ban, so only those sequences may fail.
    That takes minutes to show, so the sequences run side by side."""

    def failure_of(sequence):
        try:
            play(Redis88, sequence, random.Random(f"{seed}/{sequence}"))
        except AssertionError as error:
            print(f"{sequence}: {error}")
            return str(error)
        return ""

    sequences = [sequence for sequence in SEQUENCES if not sequence.votes]
    with ThreadPoolExecutor(16) as threads:
        failures = zip(sequences, threads.map(failure_of, sequences), strict=True)
    failed = [(sequence, failure) for sequence, failure in failures if failure]
    assert [each for each, failure in failed if not (each.meets_a_ban and failure.startswith("its return"))] == []
