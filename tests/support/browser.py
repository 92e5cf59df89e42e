"""A headless Chromium for page tests, driven over two pipes with the DevTools protocol."""

import base64
import fcntl
import json
import os
import select
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from types import TracebackType
from typing import Any, Final, Self

from .browser_tools import chromium
from .processes import wait_for

PATIENCE: Final = 60.0  # seconds; a browser starts slowly on a machine with every core busy
#: No background network access, and no GPU.
FLAGS: Final = (
    "--headless",
    "--remote-debugging-pipe",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-dev-shm-usage",
    "--hide-scrollbars",
)
#: The browser reads from descriptor 3 and writes to 4.
WITH_PIPES: Final = """import os, sys
os.dup2(int(sys.argv[1]), 3)
os.dup2(int(sys.argv[2]), 4)
os.execv(sys.argv[3], sys.argv[3:])"""


class PageFault(AssertionError):
    """The page threw an exception, or the browser rejected a command."""


class Browser:
    """One browser with one page. Page errors are collected in ``complaints``."""

    def __init__(self) -> None:
        self.complaints: list[str] = []
        self.requested: list[str] = []  #: URLs that the page requested
        self._number = 0
        self._read = b""
        self._folder = tempfile.TemporaryDirectory(prefix="shardkv-browser-", ignore_cleanup_errors=True)

    def __enter__(self) -> Self:
        program = chromium()
        assert program is not None
        as_root = hasattr(os, "geteuid") and os.geteuid() == 0
        words = [program, *FLAGS, *(["--no-sandbox"] if as_root else []), f"--user-data-dir={self._folder.name}"]
        from_us, self._out = os.pipe()
        self._in, to_us = os.pipe()
        ends = [fcntl.fcntl(end, fcntl.F_DUPFD, 10) for end in (from_us, to_us)]  # out of the way of 3 and 4
        self._process = subprocess.Popen(
            [sys.executable, "-c", WITH_PIPES, *map(str, ends), *words, "about:blank"],
            pass_fds=ends,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        for end in (from_us, to_us, *ends):
            os.close(end)
        target = next(one for one in self._browser("Target.getTargets")["targetInfos"] if one["type"] == "page")
        self._session = self._browser("Target.attachToTarget", targetId=target["targetId"], flatten=True)["sessionId"]
        for domain in ("Page", "Runtime", "Network", "Log"):
            self.tell(f"{domain}.enable")
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        os.close(self._out)  # this makes the browser exit
        try:
            self._process.wait(10)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        os.close(self._in)
        self._folder.cleanup()

    # ---- what a test does

    def open(self, url: str) -> None:
        """Navigate to a URL."""
        told = self.tell("Page.navigate", url=url)
        if "errorText" in told:
            raise PageFault(f"{url}: {told['errorText']}")

    def run(self, script: str) -> Any:
        """The value of a piece of JavaScript on the page."""
        told = self.tell("Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True)
        if "exceptionDetails" in told:
            raise PageFault(json.dumps(told["exceptionDetails"]))
        return told["result"].get("value")

    def text(self, selector: str = "body") -> str:
        """An element's visible text; empty if it does not exist."""
        return str(self.run(f"document.querySelector({json.dumps(selector)})?.innerText ?? ''"))

    def wait_for(self, holds: Callable[[Browser], object], what: str = "") -> None:
        """Wait until a condition holds."""
        wait_for(lambda: holds(self), PATIENCE, what)

    def look(self, width: int, height: int, *, dark: bool = False) -> None:
        """Emulate a screen size and a light or dark colour scheme."""
        self.tell("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        self.tell("Emulation.setEmulatedMedia", features=[scheme])
        # A page hears of its new size after the callbacks of the next frame.
        self.run("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))")

    def picture(self, path: Path) -> None:
        """Save the whole page as a PNG."""
        told = self.tell("Page.captureScreenshot", captureBeyondViewport=True)
        path.write_bytes(base64.b64decode(told["data"]))

    # ---- the protocol

    def tell(self, method: str, **parameters: Any) -> dict[str, Any]:
        """Send a protocol command to the page and return its result."""
        return self._call(method, parameters, sessionId=self._session)

    def _browser(self, method: str, **parameters: Any) -> dict[str, Any]:
        return self._call(method, parameters)

    def _call(self, method: str, parameters: dict[str, Any], **more: str) -> dict[str, Any]:
        self._number += 1
        number = self._number
        os.write(self._out, json.dumps({"id": number, "method": method, "params": parameters, **more}).encode() + b"\0")
        while True:
            message = self._message()
            if message.get("id") == number:
                if "error" in message:
                    raise PageFault(f"{method}: {message['error']}")
                result: dict[str, Any] = message["result"]
                return result
            self._note(message.get("method", ""), message.get("params", {}))

    def _message(self) -> dict[str, Any]:
        end = time.monotonic() + PATIENCE
        while b"\0" not in self._read:
            if not select.select([self._in], [], [], max(0, end - time.monotonic()))[0]:
                raise PageFault(f"the browser said nothing for {PATIENCE} seconds")
            data = os.read(self._in, 1 << 20)
            if not data:
                raise PageFault("the browser has ended")
            self._read += data
        line, _, self._read = self._read.partition(b"\0")
        message: dict[str, Any] = json.loads(line)
        return message

    def _note(self, event: str, told: dict[str, Any]) -> None:
        if event == "Runtime.exceptionThrown":
            self.complaints.append(json.dumps(told["exceptionDetails"]))
        elif event == "Log.entryAdded" and told["entry"]["level"] == "error":
            self.complaints.append(told["entry"]["text"])
        elif event == "Network.requestWillBeSent":
            self.requested.append(told["request"]["url"])
