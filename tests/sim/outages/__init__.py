"""A systematic search for outages: every fault of one host, at every event of a few short stories."""
