"""Reads what a keeper prints."""

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from typing import Any

from tests.support.processes import wait_for

COMMAND = [sys.executable, "-m", "shardkv_cli.keeping.up"]
#: Otherwise each node recompiles every module.
ENVIRONMENT = os.environ | {"PYTHONDONTWRITEBYTECODE": ""}
PATIENCE = 120


class Told:
    """A running ``up --json`` and its output so far."""

    def __init__(self, *words: object) -> None:
        self.process = subprocess.Popen(
            [*COMMAND, *map(str, words), "--json"], stdout=subprocess.PIPE, env=ENVIRONMENT, text=True
        )
        self.events: list[dict[str, Any]] = []
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdout is not None
        with self.process.stdout as lines:
            for line in lines:
                if line == "{\n":  # why it has ended, in several lines
                    self.events.append(json.loads(line + lines.read()))
                else:
                    self.events.append(json.loads(line))

    def done(self, step: str) -> list[dict[str, Any]]:
        """The steps of a kind that have been carried out."""
        return [event for event in self.events if event.get("step") == step and event["state"] == "done"]

    def is_well(self) -> bool:
        """Whether the latest report is that nothing needs doing."""
        reasons = [event["why"] for event in self.events if "why" in event]
        return reasons[-1:] == [""]

    def wait(self, condition: Callable[[], object]) -> None:
        """Wait for a condition; on timeout, fail with the output."""
        try:
            wait_for(condition, PATIENCE)
        except AssertionError as failure:
            raise AssertionError("\n".join(map(str, self.events))) from failure

    def end(self, number: signal.Signals = signal.SIGTERM) -> int:
        """Its exit code after a signal."""
        self.process.send_signal(number)
        code = self.process.wait(60)
        self._reader.join()
        return code
