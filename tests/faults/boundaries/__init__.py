"""Edge values in every argument of every command. ``python -m tests.faults.boundaries`` tries them all."""
