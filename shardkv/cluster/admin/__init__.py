"""The CLUSTER commands that change or describe the state of a node."""
