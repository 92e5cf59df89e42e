"""``python -m tests.faults.three_hosts [--only TEXT] [--server KIND] [--runs N]``.

Exits with 1 if ``durability quorum`` loses an acknowledged write, or shardkv is slower to resume than it promises.
"""

import argparse
import signal
import sys
from typing import Final

from tests.support.namespaces import why_not

from . import queues, writes
from .deployments import KINDS, deployed

#: The longest pause of shardkv's clients, in seconds.
PAUSES: Final = {
    "kill -9 of the primary's host": 3.0,
    "kill -9: primary, slow replica": 3.0,
    "kill -9: the faster replica": 0.3,
    "SIGTERM of the primary": 0.2,
}


def main() -> int:
    """Runs the stories and the job queues on each deployment, and prints a line for each run."""
    parser = argparse.ArgumentParser(prog="python -m tests.faults.three_hosts", description=__doc__)
    parser.add_argument("--only", default="", help="stories and queues whose name has this in it")
    parser.add_argument("--server", choices=list(KINDS), help="only this one")
    parser.add_argument("--runs", type=int, default=1, help="of each (1)")
    chosen = parser.parse_args()
    if why_not():
        print(f"left out: {why_not()}")
        return 0
    missed = False
    for kind in [chosen.server] if chosen.server else KINDS:
        for story in [name for name in writes.STORIES if chosen.only in name] * chosen.runs:
            with deployed(kind) as trio:  # a new one each time: after a failover, Sentinel delays the next
                told = writes.tell(trio, story)
            late = not kind.startswith("sentinel") and told.pause > PAUSES.get(story, told.pause)
            wrong = late or (kind in ("defaults", "production") and told.lost > 0)
            missed |= wrong
            result = f"{told.acknowledged:6} acknowledged {told.lost:5} lost, pause {told.pause:5.2f} s"
            print(f"{kind:22}{story:31}{result}{'  MISSED' * wrong}", flush=True)
        for queue in [name for name in queues.PROGRAMS if chosen.only in f"{name} jobs"] * chosen.runs:
            result = "left out: it is not installed"
            if kind == "production":
                result = "left out: its program has no TLS"
            elif queues.is_installed(queue):
                with deployed(kind) as trio:
                    jobs = queues.run(trio, queue)
                result = f"{jobs.enqueued:6} enqueued {jobs.lost:9} lost, {jobs.repeated} run twice"
            print(f"{kind:22}{f'{queue} jobs':31}{result}", flush=True)
    return int(missed)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the servers end as well
    sys.exit(main())
