"""The compiled handlers of commands, with one module for each type of data, and what only they use."""
