"""Tests of the benchmarks' runner and verdicts, and short forms of some tables."""

import pytest

from tests.bench import __main__ as runner
from tests.bench import costs, figures, library_memory, stalls
from tests.bench.figures import Figure


@pytest.mark.parametrize(
    ("figure", "verdict"),
    [
        (Figure("new", "µs", 3, 2, most=1.5), ""),
        (Figure("new", "µs", 4, 2, most=1.5), "missed"),
        (Figure("new", "µs", 5, 2, most=1.5), "worse"),
        (Figure("new", "bytes", 3.1, 2, most=1.5), "worse"),
        (Figure("new", "", 1, most=0), "worse"),
        (Figure("new", "µs", 100), ""),
        (Figure("dear one", "µs", 10, 2, most=1.5), "missed"),
        (Figure("dear one", "µs", 11, 2, most=1.5), "worse"),
        (Figure("slow", "a second", 40, 100, least=1), "missed"),
        (Figure("slow", "a second", 30, 100, least=1), "worse"),
    ],
)
def test_a_figure_is_worse_only_beyond_what_was_reached(figure, verdict, monkeypatch) -> None:
    monkeypatch.setitem(figures.REACHED, "table", {"dear one": 4, "*": 99, "slow": 0.5})
    assert figure.verdict("table") == verdict


@pytest.mark.parametrize(
    ("ours", "words", "status"),
    [(1, [], 0), (1.2, [], 0), (1.2, ["--goals"], 1), (2, [], 1), (2, ["--report-only"], 0)],
)
def test_the_exit_status_tells_a_regression_from_a_missed_goal(ours, words, status, monkeypatch, capsys) -> None:
    monkeypatch.setattr("tests.bench.bulk.figures", lambda plan: [Figure("a row", "s", ours, most=1)])
    assert runner.main(["--bulk", *words]) == status
    assert "| a row  | s " in capsys.readouterr().out


def test_every_table_has_its_function() -> None:
    assert all(callable(runner.function_of(table)) for table in runner.TABLES)
    assert figures.REACHED.keys() <= runner.TABLES.keys()


@pytest.mark.extended
def test_no_operation_grows_with_the_data() -> None:
    """A linear operation would be a hundred times slower. Slowdowns from other load do not repeat."""
    missed = []
    while [] not in missed and len(missed) < 3:
        missed.append([figure for figure in costs.measure((1_000, 30_000)) if figure.verdict("costs")])
    assert [] in missed, missed


def test_freeing_many_elements_stalls_no_client() -> None:
    """The short form of ``make bench ARGS=--stalls``."""
    assert [figure for figure in stalls.measure(stalls.cases(300_000)[0]) if figure.verdict("stalls")] == []


@pytest.mark.extended
@pytest.mark.unforked
def test_bitmaps_take_the_memory_that_is_counted_and_reads_leak_none() -> None:
    assert [figure for figure in library_memory.measure("results of BITOP") if figure.verdict("churn")] == []
