"""What a command may ask and tell: its session, the database, the node around it."""
