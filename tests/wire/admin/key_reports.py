"""Runs the subcommands that report on keys."""

import json
from typing import Any

from click.testing import CliRunner, Result
from shardkv_cli.admin import main


def admin(*words: str | int, code: int = 0) -> Result:
    """Runs shardkv-admin to its end, in this process."""
    done = CliRunner().invoke(main, [*map(str, words)])
    assert done.exit_code == code, done.output
    assert done.exception is None or isinstance(done.exception, SystemExit), done.exception
    return done


def told(*words: str | int, code: int = 0) -> dict[str, Any]:
    """The same with --json."""
    document: dict[str, Any] = json.loads(admin(*words, "--json", code=code).stdout)
    return document
