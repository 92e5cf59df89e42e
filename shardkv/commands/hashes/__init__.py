"""Hash commands, including field expiration."""
