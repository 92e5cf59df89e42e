"""Paths of the lane for streams."""
