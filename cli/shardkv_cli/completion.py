"""Completion in the shell for both commands: ``source <(shardkv-admin completion bash)``."""

import os
from typing import Any, Final

import click
from click.shell_completion import get_completion_class

from shardkv.config import Option
from shardkv.engine.modules.tables import load_config

NODE: Final = "shardkv-node"
ADMIN: Final = "shardkv-admin"


def variable(program: str) -> str:
    """The environment variable through which a shell requests completion from click."""
    return f"_{program.replace('-', '_').upper()}_COMPLETE"


def answer_shell() -> None:
    """If a shell requested completion for ``shardkv-node``, print it and exit."""
    if variable(NODE) in os.environ:
        node_command().main(prog_name=NODE)


def node_command() -> click.Command:
    """The node's command line, as far as completion needs it. The node has its own parser."""
    options = [_option(option) for option in load_config().options.values() if not option.hidden]
    return click.Command(NODE, params=[*options, click.Argument(["file"], type=click.Path(), required=False)])


def _option(option: Option[Any]) -> click.Option:
    words = option.kind.label.replace("\\|", "|").split(" | ")
    kind = click.Choice(words) if len(words) > 1 else None
    return click.Option([f"--{option.name}"], type=kind, help=option.doc)


@click.command()
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
def completion(shell: str) -> None:
    """Print the SHELL completion script for both commands: source <(shardkv-admin completion bash)"""
    kind = get_completion_class(shell)
    assert kind is not None
    for program in (NODE, ADMIN):
        click.echo(kind(click.Command(program), {}, program, variable(program)).source())
