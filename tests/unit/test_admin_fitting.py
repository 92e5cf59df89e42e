"""Tables on terminals of all widths: what matters is there, and nothing is cut off."""

import io

import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.console import Console
from shardkv_cli.fitting import Column, FittingTable


def shown(table: FittingTable, width: int) -> str:
    target = io.StringIO()
    Console(file=target, width=width).print(table)
    return target.getvalue()


TABLE = FittingTable(
    [
        Column("node", ["10.0.0.1:7000", "  10.0.0.2:7000"]),
        Column("id", ["a" * 8, "b" * 8], rank=2),
        Column("slots", ["0-5460, 9000-9100", ""], breaks=True),
        Column("memory", ["1.5M", "900.0K"], rank=1, right=True),
        Column("flags", ["", ""], rank=1),
    ]
)


@pytest.mark.parametrize(
    ("width", "names"),
    [(80, "node id slots memory flags"), (58, "node id slots memory"), (46, "node slots memory"), (36, "node slots")],
)
def test_the_least_important_goes_first_and_the_empty_before_it(width: int, names: str) -> None:
    head = shown(TABLE, width).splitlines()[1]
    assert [word for word in head.split() if word != "┃"] == names.split()


@given(st.integers(16, 120))
def test_every_address_can_be_read_whatever_the_width(width: int) -> None:
    text = shown(TABLE, width)
    assert "…" not in text
    assert max(map(len, text.splitlines())) <= width
    cells = "".join(line.split("│")[1].strip() for line in text.splitlines() if line.startswith("│"))
    assert cells == "10.0.0.1:700010.0.0.2:7000"
