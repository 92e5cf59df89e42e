"""Jobs through Celery."""

import sys

import celery
from numbering import SENTINELS, finish, produce

app = celery.Celery("with_celery", broker=";".join(f"sentinel://{host}:{port}" for host, port in SENTINELS))
app.conf.broker_transport_options = {"master_name": "mymaster"}
job = app.task(name="job")(finish)

if sys.argv[1:]:
    app.worker_main(["worker", "-P", "solo", "-l", "error"])
else:
    produce(job.delay)
