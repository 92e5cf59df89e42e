"""The CLUSTER command."""
