"""The state of one engine, in ten parts. Commands reach them through ``Context``."""
