"""Request handling that only cluster nodes need: the proxy, importing keys and deleting slots."""
