"""Job queues with their libraries' own Sentinel support, through kill -9 of the primary.

Each program in ``jobs`` is a producer, or with the argument ``work`` a worker. The producer prints the number of each
job that was enqueued without an error, and a worker appends it to the file ``DONE``. A worker that exits is started
again, as a service manager would do.
"""

import os
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from tests.support.processes import wait_for

from .deployments import Trio

PROGRAMS: Final = {
    "Celery": [sys.executable, "with_celery.py"],
    "RQ": [sys.executable, "with_rq.py"],
    "BullMQ": [sys.executable, "with_bullmq.py"],
    "Sidekiq": ["ruby", "with_sidekiq.rb"],
}
#: Jobs that are done before the fault, and enqueued after it.
JOBS: Final = 200
#: Seconds without a finished job after which the rest count as lost. BullMQ takes up a stalled job within a minute.
PATIENCE: Final = 70.0


@dataclass(frozen=True)
class Outcome:
    enqueued: int
    lost: int
    repeated: int


def is_installed(queue: str) -> bool:
    return queue != "Sidekiq" or bool(shutil.which("sidekiq"))


def run(trio: Trio, queue: str) -> Outcome:
    """Leaves the deployment whole."""
    sentinels = " ".join(f"{sentinel.host}:{sentinel.port}" for sentinel in trio.sentinels)
    with TemporaryDirectory() as folder, open(Path(folder, "enqueued"), "w") as output:
        enqueued, done = Path(output.name), Path(folder, "done")
        done.touch()
        environment = os.environ | {"SENTINELS": sentinels, "DONE": str(done), "C_FORCE_ROOT": "1"}

        def start(words: list[str], stdout: object) -> subprocess.Popen[bytes]:
            options = {"cwd": Path(__file__).with_name("jobs"), "env": environment, "start_new_session": True}
            return subprocess.Popen(words, stdout=stdout, stderr=subprocess.DEVNULL, **options)

        def numbers(file: Path) -> list[str]:
            return file.read_text().split()

        worker = start(["sh", "-c", 'while :; do "$@" work; sleep 1; done', "-", *PROGRAMS[queue]], subprocess.DEVNULL)
        producer = start(PROGRAMS[queue], output)
        try:
            wait_for(lambda: len(numbers(done)) >= JOBS, 120, "jobs are done")
            struck = trio.primary()
            trio.servers[struck].kill()
            before = len(numbers(enqueued))
            wait_for(lambda: len(numbers(enqueued)) >= before + JOBS, 120, "jobs are enqueued again")
            _end(producer)
            trio.start(struck)
            while set(numbers(enqueued)) - set(numbers(done)) and time.time() < done.stat().st_mtime + PATIENCE:
                time.sleep(0.2)
        finally:
            _end(producer)
            _end(worker)
        wanted, finished = set(numbers(enqueued)), Counter(numbers(done))
    with trio.servers[trio.primary()].client() as client:
        client.must("FLUSHALL")
    return Outcome(len(wanted), len(wanted - finished.keys()), sum(finished.values()) - len(finished))


def _end(process: subprocess.Popen[bytes]) -> None:
    if process.returncode is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
