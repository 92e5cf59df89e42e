"""Server administration commands: CONFIG, ACL, INFO, SAVE, SLOWLOG, DEBUG and others."""
