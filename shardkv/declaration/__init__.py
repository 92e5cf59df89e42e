"""How a command is declared: arguments, flags, keys, rights, help."""
