"""The reference of commands is that of the table."""

from pathlib import Path

from hatchling.metadata.core import ProjectMetadata
from hatchling.plugin.manager import PluginManager

from shardkv.engine.reference import text
from shardkv.state.versions import SHARDKV_VERSION
from tests.support.command_tables import ALL_COMMANDS

ROOT = Path(__file__).resolve().parents[2]


def test_the_reference_is_current() -> None:
    assert (ROOT / "docs" / "commands.md").read_text() == text(), "run: make docs"


def test_the_reference_has_every_command() -> None:
    lines = text().splitlines()
    for command in ALL_COMMANDS.values():
        if not command.subcommands:
            assert any(line.startswith(f"`{command.word.upper()}") for line in lines), command.name


def test_the_version_is_that_of_the_package() -> None:
    assert ProjectMetadata(str(ROOT), PluginManager()).version == SHARDKV_VERSION
