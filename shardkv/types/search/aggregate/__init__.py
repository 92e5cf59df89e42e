"""FT.AGGREGATE and FT.HYBRID: pipelines of stages over batches of rows, on one node or across shards."""
