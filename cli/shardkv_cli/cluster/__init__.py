"""The shardkv-admin commands that inspect or change a running cluster."""
