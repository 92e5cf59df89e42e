"""``python -m tests.compat.machine --minutes 60 --seed N``: the long form."""

import argparse
import signal
import sys
from collections.abc import Sequence
from functools import partial
from random import SystemRandom

from tests.support.endpoints import Front
from tests.support.processes import Node

from .play import contest, contest_in_production, play
from .profiles import redis88_profile, redis_profiles, valkey_profile

PROFILES = {profile.name: profile for profile in (*redis_profiles(), redis88_profile(), valkey_profile())}


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the profiles in turn; returns 1 on an unlisted difference."""
    parser = argparse.ArgumentParser(prog="python -m tests.compat.machine", description=__doc__)
    parser.add_argument("--minutes", type=float, default=1.0, help="how long, for all profiles together (1)")
    parser.add_argument("--seed", type=int, help="the seed of the sequences; random by default")
    parser.add_argument(
        "--first", type=int, default=0, help="the number of the first sequence: repeat one with --most 1"
    )
    parser.add_argument("--most", type=int, help="how many sequences a profile plays at most")
    parser.add_argument("--profile", action="append", choices=sorted(PROFILES), help="run only this profile")
    parser.add_argument("--process", action="store_true", help="test a real node instead of an in-process engine")
    parser.add_argument("--endpoint", action="store_true", help="test the endpoint ports of one shard instead")
    parser.add_argument("--production", action="store_true", help="test the manual's production configuration instead")
    chosen = parser.parse_args(arguments)
    seed = chosen.seed if chosen.seed is not None else SystemRandom().randrange(1 << 32)
    names = chosen.profile or sorted(PROFILES)
    tell = partial(print, flush=True)
    failed = False
    for name in names:
        profile = PROFILES[name]
        tell(f"{name}: seed {seed}, {len(profile.commands)} commands")
        ours = partial(contest, process=chosen.process or chosen.endpoint, kind=Front if chosen.endpoint else Node)
        with (contest_in_production if chosen.production else ours)(profile) as game:
            report = play(
                profile,
                game,
                seed,
                seconds=chosen.minutes * 60 / len(names),
                first=chosen.first,
                most=chosen.most,
                tell=tell,
            )
        tell(f"{name}: {report.summary()}")
        for difference, times in sorted(report.counted.items()):
            if difference.startswith("difference"):
                tell(f"    {times:7} {difference}")
        failed = failed or bool(report.failures)
    return 1 if failed else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the servers end as well
    sys.exit(main())
