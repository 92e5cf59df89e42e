"""Running scripts and functions: their commands, time limits and the debugger."""
