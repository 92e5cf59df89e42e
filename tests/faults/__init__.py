"""Fault tests on real clusters under load: how long writes stall, and what is lost."""
