"""The shardkv-admin commands that read RDB and AOF files."""
