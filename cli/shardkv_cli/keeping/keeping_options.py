"""The command-line options of the keeper."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import wraps
from pathlib import Path
from typing import Any

import click

from ..numbers import FloatRange
from .keeper import Limits

USUAL = Limits()


@dataclass(frozen=True, slots=True)
class Keeping:
    """``tolerance``: how far above its share a primary may be, 0.2 for a fifth."""

    on: bool
    limits: Limits
    tolerance: float


def keeping_options[R](command: Callable[..., R]) -> Callable[..., R]:
    """Adds --keep and its limits to a click command, which gets them as one ``keeping: Keeping``."""

    @click.option("--keep", is_flag=True, help="Keep the cluster healthy and balanced while this runs.")
    @click.option(
        "--gone-after",
        type=FloatRange(min=0),
        default=USUAL.patience,
        show_default=True,
        metavar="SECONDS",
        help="How long to wait for a failed node before replacing it.",
    )
    @click.option(
        "--pause",
        type=FloatRange(min=0.1),
        default=USUAL.pause,
        show_default=True,
        metavar="SECONDS",
        help="Pause between two steps.",
    )
    @click.option(
        "--rate",
        type=click.IntRange(min=0),
        default=USUAL.rate,
        show_default=True,
        metavar="SLOTS",
        help="How many slots may move in a minute; 0 disables slot moves.",
    )
    @click.option(
        "--threshold",
        type=FloatRange(min=1),
        default=20.0,
        show_default=True,
        metavar="PERCENT",
        help="How far above its share of load or memory a primary may be.",
    )
    @wraps(command)
    def with_keeping(
        *args: Any, keep: bool, gone_after: float, pause: float, rate: int, threshold: float, **options: Any
    ) -> R:
        return command(*args, keeping=Keeping(keep, Limits(rate, pause, gone_after), threshold / 100), **options)

    return with_keeping


def folder_option[R](text: str) -> Callable[[Callable[..., R]], Callable[..., R]]:
    """``--dir``, the folder of a local cluster, with this help text."""
    kind = click.Path(file_okay=False, path_type=Path)
    return click.option("--dir", "folder", type=kind, default=Path("cluster"), show_default=True, help=text)
