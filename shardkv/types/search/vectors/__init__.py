"""VECTOR fields: exact and approximate nearest neighbours."""
