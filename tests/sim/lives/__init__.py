"""Long random lives of a simulated cluster (``make lives``)."""
