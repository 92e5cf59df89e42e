"""Runs shardkv-admin on nodes, and reads their voters."""

import json

from tests.support.forks import run_admin


def place(node):
    return f"127.0.0.1:{node.port}"


def admin(*words):
    done = run_admin(*words, "--json")
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout)


def voters_at(node):
    return {voter["address"] for voter in admin("voters", place(node))["voters"]}
