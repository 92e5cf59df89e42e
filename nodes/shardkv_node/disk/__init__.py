"""Files: snapshots, the AOF, the ACL file, and crash-safe writing."""
