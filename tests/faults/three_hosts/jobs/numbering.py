"""Numbered jobs: how they are enqueued, and how a worker reports one."""

import itertools
import os
import time

SENTINELS = [(host, int(port)) for host, port in (place.split(":") for place in os.environ["SENTINELS"].split())]


def finish(number):
    with open(os.environ["DONE"], "a") as done:
        done.write(f"{number}\n")


def produce(enqueue):
    for number in itertools.count():
        try:
            enqueue(number)
        except Exception:  # the application knows that this job may not run
            time.sleep(0.1)
        else:
            print(number, flush=True)
            time.sleep(0.01)
