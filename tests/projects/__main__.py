"""Runs the test suites of public projects on redis-server, on a node, over the endpoint ports of one shard and of
three, through one node of three shards and in process, and compares the outcomes. Then runs client libraries
through failovers, on three nodes and on Redis with Sentinel."""

import argparse
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from tests.support.debian_packages import Failed
from tests.support.namespaces import why_not
from tests.support.oracle import redis_servers

from .clients import failovers
from .clients.libraries import LIBRARIES
from .running import FLAKY, ISOLATE, REFERENCE, TARGETS, run
from .suites import SUITES, Suite
from .workspace import Workspace


def compare(workspace: Workspace, suite: Suite, targets: Sequence[str]) -> bool:
    """Print the outcomes of a suite; True if shardkv passes every test that redis-server passes."""
    with ThreadPoolExecutor() as threads:  # the suites mostly wait
        results = dict(zip(targets, threads.map(partial(run, workspace, suite), targets), strict=True))
    expected = [test for test, outcome in results[REFERENCE].items() if outcome in ("passed", FLAKY)]
    for target, outcomes in results.items():
        counts = ", ".join(f"{count} {outcome}" for outcome, count in Counter(outcomes.values()).most_common())
        print(f"{suite.requirement:24} {target:13} {counts}", flush=True)
        for test in expected:
            if outcomes.get(test, "passed") != "passed":
                print(f"    {outcomes[test]}: {test}", flush=True)
    return bool(expected) and all(
        outcomes.keys() == results[REFERENCE].keys() and all(outcomes[test] in ("passed", FLAKY) for test in expected)
        for outcomes in results.values()
    )


def _can_isolate() -> bool:
    return bool(shutil.which(ISOLATE[0])) and not subprocess.call([*ISOLATE, "ip", "link", "set", "lo", "up"])


def main() -> int:
    """Returns 1 if any suite or library differs."""
    known = {suite.name: suite for suite in SUITES}
    parser = argparse.ArgumentParser(prog="python -m tests.projects", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"only these, of {', '.join([*known, *LIBRARIES])}")
    parser.add_argument(
        "--folder", type=Path, default=Path.home() / ".cache" / "shardkv-projects", help="for downloads and logs"
    )
    parser.add_argument("--target", action="append", choices=TARGETS[1:], help="only this beside redis-server")
    chosen = parser.parse_args()
    if unknown := sorted(set(chosen.names) - {*known, *LIBRARIES}):
        parser.error(f"no such project: {', '.join(unknown)}")
    if not redis_servers():
        parser.error("there is no redis-server to compare with: run make tools")
    suites = [suite for name, suite in known.items() if name in chosen.names or not chosen.names]
    libraries = [name for name in LIBRARIES if name in chosen.names or not chosen.names]
    if suites and not _can_isolate():
        parser.error("the suites flush port 6379, so they need a network namespace: Linux, unshare and iproute2")
    if libraries and why_not():
        if chosen.names:
            parser.error(f"running client libraries {why_not()}")
        print(f"left out: running client libraries {why_not()}")
        libraries = []
    workspace, differing = Workspace(chosen.folder), []
    print(f"logs are in {workspace.folder}", flush=True)
    try:
        if suites:
            workspace.prepare(suites)
            print(f"redis-server {list(redis_servers())[-1]}", flush=True)
            targets = (REFERENCE, *chosen.target) if chosen.target else TARGETS
            differing += [suite.name for suite in suites if not compare(workspace, suite, targets)]
        if libraries:
            differing += failovers.compare(libraries, workspace.folder / "clients")
    except subprocess.CalledProcessError:
        parser.error("pip could not fetch the projects")
    except Failed as failure:
        parser.error(f"a client library could not be installed: {failure}")
    print(f"differences in: {', '.join(differing)}" if differing else "shardkv passes every test that Redis passes")
    return int(bool(differing))


if __name__ == "__main__":
    sys.exit(main())
