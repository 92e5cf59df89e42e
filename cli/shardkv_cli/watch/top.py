"""``shardkv-admin top``: the whole cluster live on a terminal."""

import sys
from collections.abc import AsyncIterator, Callable

import click
import trio

from ..access import Access, access_options, json_option
from ..address import Address, address_word
from ..exits import Failure, run
from ..numbers import FloatRange
from ..render import console, emit, errors_as_json, show
from .keys import most_used, refuse_if_none
from .observing import ClusterSample, Observer
from .overview import Overview, overview
from .terminal import QUIT, Terminal
from .top_view import LISTED, ORDERS, DisplayOptions, body, document, head, lines
from .walk import Route

HOT_KEYS = "h"
PAUSE_SECONDS = 5.0  # between two searches for hot keys
MEASURING_SECONDS = 1  # HOTKEYS slows the nodes


@click.command("top")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.option(
    "--interval",
    type=FloatRange(0.1, 3600),
    default=2.0,
    show_default=True,
    metavar="SECONDS",
    help="Refresh interval, over which rates are measured.",
)
@click.option("--once", is_flag=True, help="Print once and exit. Implied by --json or without a terminal.")
@access_options
@json_option
def top(address: Address, interval: float, once: bool, access: Access, as_json: bool) -> None:
    """Watch the cluster of HOST:PORT, or a standalone server: shards, operations, memory, lag, commands.

    The letters s, o, m and k sort the shards by slots, operations, memory or keys; h looks for the keys that are used
    the most, as hotkeys does; q quits.
    """
    with errors_as_json(as_json, command="top", address=str(address)):
        if once or as_json or not sys.stdout.isatty():
            seen = run(lambda: look_once(address, access, interval))
        else:
            run(lambda: Watch(address, access, interval).live())
            return
    if as_json:
        emit({"command": "top", "address": str(address), **document(seen)})
    else:
        width = console(sys.stdout).width
        show(*head(seen, width), *body(seen, DisplayOptions(), len(seen.shards), LISTED, width))


async def look_once(address: Address, access: Access, interval: float) -> Overview:
    """The overview of one interval."""
    observer = Observer(address, access)
    try:
        before = await observer.look()
        await trio.sleep(interval)
        return overview(before, await observer.look())
    finally:
        await observer.aclose()


class Watch:
    """The live view. One task polls the cluster and others handle keys and signals; each redraws after a change."""

    def __init__(self, address: Address, access: Access, interval: float) -> None:
        self._address = address
        self._access = access
        self._observer = Observer(address, access, max(1.0, interval))
        self._interval = interval
        self._terminal = Terminal()
        self._options = DisplayOptions()
        self._walking = trio.CancelScope()
        self._no_hot_keys = ""  #: why no hot keys are shown
        self._seen: Overview

    async def live(self) -> None:
        """Run until the user quits. Raises Failure if the first poll fails."""
        try:
            first = await self._observer.look()
            self._seen = overview(first, first)
            with self._terminal:
                async with trio.open_nursery() as nursery:
                    for source in (self._terminal.pressed, self._terminal.signals):
                        nursery.start_soon(self._handle_keys, source, nursery)
                    self._draw()
                    await self._look(first)
        finally:
            await self._observer.aclose()

    async def _look(self, before: ClusterSample) -> None:
        while True:
            await trio.sleep(self._interval)
            try:
                now = await self._observer.look()
                self._seen, before = overview(before, now), now
                self._options.remark = self._no_hot_keys
            except Failure as failure:  # no node answers
                self._options.remark = failure.message
            self._draw()

    async def _handle_keys(self, source: Callable[[], AsyncIterator[str]], nursery: trio.Nursery) -> None:
        async for word in source():
            if word in (QUIT, "Q", "\x03", "\x04"):
                nursery.cancel_scope.cancel()
                return
            if word in ORDERS:
                self._options.order = word
            elif word == HOT_KEYS:
                self._toggle(nursery)
            self._draw()

    def _toggle(self, nursery: trio.Nursery) -> None:
        """Start or stop the search for hot keys."""
        self._no_hot_keys = self._options.remark = ""
        if self._options.hot is None:
            self._options.hot = ()
            self._walking = trio.CancelScope()
            nursery.start_soon(self._find_hot_keys, self._walking)
        else:
            self._walking.cancel()
            self._options.hot = None

    async def _find_hot_keys(self, scope: trio.CancelScope) -> None:
        """Search for hot keys repeatedly."""
        with scope:
            while True:
                address = next((one.node.address for one in self._seen.nodes if not one.trouble), self._address)
                try:
                    found, walked = await most_used(
                        address, self._access, Route(), LISTED, MEASURING_SECONDS, quiet=True
                    )
                    refuse_if_none(walked)
                except Failure as failure:
                    self._no_hot_keys = self._options.remark = failure.message
                    self._options.hot = None
                    self._draw()
                    return
                self._options.hot = found
                self._draw()
                await trio.sleep(PAUSE_SECONDS)

    def _draw(self) -> None:
        self._terminal.draw(lines(self._seen, *self._terminal.size, self._options))
