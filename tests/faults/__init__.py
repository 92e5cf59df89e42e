"""Fault tests on real clusters under load: how long writes stall, and what is lost.

Nodes are killed before and after each write, fsync and rename, with and without a simulated power cut. System calls
fail with a selection of the errors that a full disk or an exhausted system can cause. The further tests describe
themselves: see ``histories``, ``storm``, ``restarts``, ``sharded_life``, ``boundaries``, ``operator``,
``rejoining``, ``test_imports`` and ``test_damaged_backups``.
"""

import sys

if any(word.startswith(__name__) for word in sys.orig_argv):  # python -m tests.faults...; pytest has conftest.py
    from .scraping import scrape_until_exit

    scrape_until_exit()
