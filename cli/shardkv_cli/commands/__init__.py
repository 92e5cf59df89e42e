"""The subcommands of ``shardkv-admin`` that inspect or change a running cluster."""
