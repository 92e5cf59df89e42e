"""Runs shardkv-admin with TLS."""

from tests.support.certificates import Authority
from tests.support.forks import run_admin


def admin(authority: Authority, *words: str) -> str:
    """What shardkv-admin says."""
    done = run_admin(*words, folder=authority.folder, timeout=60)
    return done.stdout + done.stderr
