"""The steps of ``shardkv-admin restore`` into a running cluster."""
