"""Fault tests on real clusters under load: how long writes stall, and what is lost."""

import sys

if any(word.startswith(__name__) for word in sys.orig_argv):  # python -m tests.faults...; pytest has conftest.py
    from .scraping import scrape_until_exit

    scrape_until_exit()
