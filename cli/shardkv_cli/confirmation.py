"""Asks the operator before a command changes something."""

import click


def confirmed(question: str, *, yes: bool) -> None:
    """Ask for confirmation unless --yes is given. Raises click.Abort if declined."""
    if not yes:
        click.confirm(question, abort=True, err=True)
