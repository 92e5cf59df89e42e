"""Runs an import that may be refused."""

from pathlib import Path

from click.testing import CliRunner, Result
from shardkv_cli.admin import main

from tests.support.processes import Server


def bring(old: Server, new: Server, folder: Path, *options: str, **more: str) -> Result:
    words = ["import", f"redis://127.0.0.1:{old.port}", "--to", f"127.0.0.1:{new.port}", "--position"]
    return CliRunner().invoke(main, [*words, str(folder / "position"), *options], env=more)
