"""``python -m tests.compat.sessions --first 100 --count 500``: the long form."""

import argparse
import signal
import sys
from random import SystemRandom

from tests.support.endpoints import Front
from tests.support.processes import Node

from .comparison import compare, servers


def main() -> int:
    """Returns 1 if the servers differ."""
    parser = argparse.ArgumentParser(prog="python -m tests.compat.sessions", description=__doc__)
    parser.add_argument("--first", type=int, default=SystemRandom().randrange(1 << 32), help="the first seed")
    parser.add_argument("--count", type=int, default=100, help="how many seeds (100)")
    parser.add_argument("--io-threads", type=int, default=1, help="of the node (1)")
    parser.add_argument(
        "--endpoint", action="store_true", help="spread the clients over the endpoint ports of one shard"
    )
    chosen = parser.parse_args()
    requests = different = 0
    with servers(Front if chosen.endpoint else Node, io_threads=chosen.io_threads) as pair:
        for seed in range(chosen.first, chosen.first + chosen.count):
            try:
                requests += compare(pair, seed)
            except AssertionError as difference:
                different += 1
                print(difference, flush=True)
    print(f"{chosen.count} seeds from {chosen.first}: {requests} requests agree, {different} seeds differ")
    return int(different > 0)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the servers end as well
    sys.exit(main())
