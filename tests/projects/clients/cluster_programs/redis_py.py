"""A cluster client with redis-py or valkey-py, whichever the variable ``PACKAGE`` names."""

import importlib
import logging
import os
import sys
import warnings

warnings.simplefilter("ignore")
logging.disable(logging.CRITICAL)
name, (mode, *seeds) = os.environ["PACKAGE"], sys.argv[1:]
cluster = importlib.import_module(f"{name}.cluster")
options = {"read_from_replicas": True} if mode == "replicas" else {}
if os.environ["TLS"]:
    options |= {"ssl": True, "ssl_ca_certs": "ca.crt", "ssl_certfile": "client.crt", "ssl_keyfile": "client.key"}
nodes = [cluster.ClusterNode(host, int(port)) for host, port in (seed.split(":") for seed in seeds)]
connect = getattr(cluster, f"{name.title()}Cluster")
client = connect(startup_nodes=nodes, password=os.environ["PASSWORD"], decode_responses=True, **options)
requests = {
    "get": client.get,
    "incr": client.incr,
    "pipeline": lambda key: client.pipeline().get(key).get(key).execute()[1],
    "scan": lambda pattern: len(set(client.scan_iter(pattern, count=1000))),
}
print("ready", flush=True)
for line in sys.stdin:
    request, key = line.split()
    try:
        print(f"+{requests[request](key)}", flush=True)
    except Exception as error:
        print(f"-{type(error).__name__}: {error}".replace("\n", " "), flush=True)
