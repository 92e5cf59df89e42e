"""How the cluster affects requests: redirections, the front, published messages and reads on replicas."""
