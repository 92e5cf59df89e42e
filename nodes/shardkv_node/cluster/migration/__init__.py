"""The I/O of slot migration. The files named ``by_key`` serve MIGRATE, and the others move whole slots atomically."""
