"""Top-K sketches: ``TOPK.*``."""
