"""Jobs through Celery, with a worker in another process."""

import os
import subprocess
import sys
import time

import celery
from server_url import url

app = celery.Celery("with_celery", broker=url(0), backend=url(1))


@app.task(name="add")
def add(a, b):
    return a + b


if __name__ == "__main__":
    n = int(os.environ["JOBS"])
    worker = subprocess.Popen(
        [sys.executable, "-m", "celery", "-q", "-A", "with_celery", "worker", "-P", "solo", "-l", "error"],
        stdout=sys.stderr,
    )
    try:
        first = add.delay(0, 0)
        while not first.ready():
            if worker.poll() is not None:
                sys.exit(1)
            time.sleep(0.2)
        began = time.time()
        results = [add.delay(i, i) for i in range(n)]
        assert [result.get(timeout=60) for result in results] == [2 * i for i in range(n)]
        print(time.time() - began)
    finally:
        worker.kill()
        worker.wait()
