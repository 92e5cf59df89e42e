"""Finds the problems of a surveyed cluster, and the way out of each."""
