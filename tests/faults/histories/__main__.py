"""``python -m tests.faults.histories [--seconds N] [--seed N] [--deployment NAME]``. Exits with 1 on an anomaly."""

import argparse
import random
import signal
import sys
from functools import partial

from tests.support.namespaces import why_not

from .deployments import DEPLOYMENTS
from .handovers import lose_hosts_around_handovers
from .lost_files import lose_files_of_one_host
from .run import in_bouts, run


def main() -> int:
    """Runs the deployments in turn."""
    parser = argparse.ArgumentParser(prog="python -m tests.faults.histories", description=__doc__)
    parser.add_argument("--seconds", type=float, default=120.0, help="how long the faults go on (120)")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument("--deployment", choices=list(DEPLOYMENTS), help="only this one")
    chosen = parser.parse_args()
    if why_not():
        print(f"without partitions: {why_not()}")
    wrong = False
    for name in [chosen.deployment] if chosen.deployment else DEPLOYMENTS:
        print(f"{name}, seed {chosen.seed}, {chosen.seconds:g} s", flush=True)
        if (DEPLOYMENTS[name].shares_hosts or DEPLOYMENTS[name].loses_files) and why_not():
            print("  not run: the hosts need network namespaces")
            wrong = wrong or bool(chosen.deployment)
            continue
        strike = lose_hosts_around_handovers if DEPLOYMENTS[name].shares_hosts else in_bouts
        strike = lose_files_of_one_host if DEPLOYMENTS[name].loses_files else strike
        verdict = run(DEPLOYMENTS[name], chosen.seed, partial(strike, chosen.seconds))
        print(verdict, flush=True)
        wrong = wrong or bool(verdict.anomalies)
    return int(wrong)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the nodes end as well
    sys.exit(main())
