"""The metrics ports of all nodes, in the format of Prometheus's HTTP service discovery."""

import json

from shardkv.engine.engine import Engine


def targets(engine: Engine, own_ip: str) -> bytes:
    """Return the document. ``own_ip`` stands for this node until a cluster has told it its address.

    Failed nodes are listed too, so that they count as down. The targets have no labels, so that Prometheus merges the
    lists of several nodes.
    """
    places = {(own_ip, engine.config.metrics_port)}
    if (cluster := engine.sharding.cluster) is not None and cluster.view.me.ip:
        places = {(node.ip, node.metrics_port) for node in cluster.view.nodes.values() if node.ip and node.metrics_port}
    addresses = [f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}" for ip, port in sorted(places)]
    return json.dumps([{"targets": addresses, "labels": {}}]).encode()
