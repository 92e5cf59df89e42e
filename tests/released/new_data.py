"""The options of the nodes that store new kinds of data."""

from __future__ import annotations

from tests.support.oracle import SETTINGS

OPTIONS = {**SETTINGS, "cluster_enabled": "yes", "repl_diskless_sync_delay": 0}
