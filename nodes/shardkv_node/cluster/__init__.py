"""The cluster's I/O: the bus, nodes.conf, and slot and key migration."""
