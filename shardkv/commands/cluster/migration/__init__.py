"""The commands for atomic slot migration, both those for operators and those that nodes send each other."""
