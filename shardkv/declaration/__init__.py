"""How a command is declared: arguments, flags, keys and permissions."""
