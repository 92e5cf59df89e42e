"""The reference of shardkv-admin is that of its subcommands."""

from shardkv_cli.reference import text

from tests.repository.sources import ROOT


def test_the_admin_reference_is_current() -> None:
    assert (ROOT / "docs/admin.md").read_text() == text(), "run: make docs"
