"""Numeric options of shardkv-admin."""

import pytest
from click.testing import CliRunner
from shardkv_cli.admin import main


@pytest.mark.parametrize(
    "words",
    [
        ("status", "127.0.0.1:1", "--timeout", "nan"),
        ("rebalance", "127.0.0.1:1", "--threshold", "NaN"),
        ("top", "127.0.0.1:1", "--interval", "nan"),
    ],
)
def test_nan_is_no_number(words: tuple[str, ...]) -> None:
    done = CliRunner().invoke(main, words)
    assert done.exit_code == 2
    assert f"{words[-1]!r} is not a number." in done.output
