"""Runs the commands that ``check`` prints, and verifies their effect."""

import json
import re
import shlex
import subprocess

from tests.support.forks import run_admin
from tests.support.processes import wait_for
from tests.support.voters import place


def ask(node, *words):
    with node.client() as client:
        return client.must(*words)


def refusal(*words):
    done = run_admin(*words, "--yes")
    assert done.returncode == 1, done.stdout
    return " ".join(done.stderr.split())


def problems(node, *words):
    document = json.loads(run_admin("check", place(node), "--json", *words).stdout)
    assert "problems" in document, document
    return document["problems"]


def printed(node, kinds, *words):
    """Wait until check reports all these kinds of problems with one and the same command, and return that."""
    commands = set()

    def are_reported():
        found = [problem for problem in problems(node, *words) if problem["kind"] in kinds.split()]
        commands.clear()
        commands.update(problem["remedy"].rpartition(": ")[2] for problem in found)
        assert ({problem["kind"] for problem in found}, len(commands)) == (set(kinds.split()), 1), found
        return True

    wait_for(are_reported, 60)
    return commands.pop()


def run(command, meanings=None):
    """Run a printed command, with its placeholders filled in."""
    if loop := re.fullmatch(r"until (.*); do sleep 1; done", command):
        return wait_for(lambda: run(loop[1]), 60)
    program, *words = (str((meanings or {}).get(word, word)) for word in shlex.split(command))
    if program == "redis-cli":
        done = subprocess.run([program, "-e", *words], capture_output=True, text=True, timeout=60, check=False)
    else:
        done = run_admin(*words, *["--yes"] * (words[0] not in ("check", "call", "config")))
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return True


def assert_healthy(node, *words):
    wait_for(lambda: run(shlex.join(["shardkv-admin", "check", place(node), *words])), 60)


def assert_cured(node, kinds, *words, meanings=None):
    run(printed(node, kinds, *words), meanings)
    assert_healthy(node, *words)
