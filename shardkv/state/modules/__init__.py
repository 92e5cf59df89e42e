"""Run-time support for modules: services, and commands that run in steps."""
