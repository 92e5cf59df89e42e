"""Asks the nodes of a cluster for their state and their options, and says what the answers mean."""
