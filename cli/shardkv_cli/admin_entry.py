"""The entry point of ``shardkv-admin``. Importing the subcommands can fail, so it happens here."""

from __future__ import annotations

import sys

from shardkv.extensions import BrokenExtension

from .platforms import NO_NODES


def main() -> None:
    """Run the subcommand that the command line names."""
    if NO_NODES:
        sys.exit(f"shardkv-admin: {NO_NODES}")
    try:
        from . import admin

        admin.main()
    except BrokenExtension as fault:
        sys.exit(f"shardkv-admin: {fault}")
