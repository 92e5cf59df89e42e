"""t-digests: ``TDIGEST.*``."""
