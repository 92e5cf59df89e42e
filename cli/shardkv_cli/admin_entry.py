"""The entry point of ``shardkv-admin``. Importing the subcommands can fail, so it happens here."""

import sys

from shardkv.extensions import BrokenExtension

from .platforms import NO_NODES
from .privacy import keep_private


def main() -> None:
    """Run the subcommand that the command line names."""
    if NO_NODES:
        sys.exit(f"shardkv-admin: {NO_NODES}")
    keep_private("shardkv-admin")
    try:
        from . import admin

        admin.main()
    except BrokenExtension as fault:
        sys.exit(f"shardkv-admin: {fault}")
