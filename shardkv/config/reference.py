"""The references of all options: Markdown, and a commented redis.conf."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import groupby
from textwrap import wrap
from typing import Any

from .options import Config
from .schema import Option

_HEAD = """\
# Options

Written by `make docs` from the table of options (`shardkv/config/options/` and the built-in types); not to be edited.

An option stands in a file as `name value ...`, on the command line as `--name value ...`, and CONFIG GET and
CONFIG SET take the same names. *Changed* says when: at any time by CONFIG SET, or only at start-up. Options that do
nothing say so, with the reason. `include PATH` in a file puts other files in its place; the path may be a glob.
"""


def markdown(config: Config) -> str:
    """The text of docs/options.md."""
    return _HEAD + "".join(_table(title, rows, config) for title, rows in groups(config))


def groups(config: Config) -> list[tuple[str, list[Option[Any]]]]:
    """The groups with their options, both in the order of declaration."""
    return [(title, list(rows)) for title, rows in groupby(config.options.values(), key=lambda option: option.group)]


def _table(title: str, rows: Iterable[Option[Any]], config: Config) -> str:
    lines = [
        f"\n## {title[0].upper()}{title[1:]}\n",
        "| option | takes | default | changed | what it does |",
        "|---|---|---|---|---|",
    ]
    for option in rows:
        names = f"`{option.name}`" + "".join(f"<br>also `{alias}`" for alias in option.aliases)
        default = config.shown(option)
        what = option.doc + (f" *{option.effect[0].upper()}{option.effect[1:]}.*" if option.effect else "")
        if option.hidden:
            what += " CONFIG GET shows it only by its full name."
        cells = (names, option.kind.label, f"`{default}`" if default else "", option.mutable.value, what)
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"


def conf(config: Config) -> str:
    """The text of docs/redis.conf: every option at its default, as a comment."""
    lines = ["# Every option of a node, at its default. Take away the # of a line to change it."]
    for title, rows in groups(config):
        lines += ["", "", f"#### {title[0].upper()}{title[1:]}"]
        for option in rows:
            if option.hidden or option.no_effect or option.file_only:
                continue
            lines += ["", *wrap(option.doc, 100, initial_indent="# ", subsequent_indent="# ")]
            value = getattr(config, option.attribute)
            lines += [f"#{line}" for line, _ in option.kind.lines(option.name, value, option.default)]
    return "\n".join(lines) + "\n"
