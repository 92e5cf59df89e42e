"""The keeper's log: a line or a JSON object for each step, on stdout and in a file."""

import json
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from ..address import Address
from .model import Step


def step_document(step: Step, friend: Address) -> dict[str, Any]:
    """A step as a JSON document. ``friend`` is a node that remains in the cluster."""
    return {"step": step.word, "text": str(step), "why": step.why, "back": step.back(friend)}


class KeeperLog:
    """``say`` shows a line; ``file`` gets one JSON object per line."""

    def __init__(self, say: Callable[[str], None], as_json: bool, file: Path | None = None) -> None:
        self._say = say
        self._as_json = as_json
        self._file = file
        self._idle = ""  #: the last reason logged
        self._seen = ""

    def step(self, state: str, step: Step, friend: Address, **more: Any) -> None:
        """A step is ``planned``, ``done``, or has ``failed``."""
        self._idle = self._seen = ""
        line = {"planned": f"{step}: {step.why}", "done": f"Done. To undo: {step.back(friend)}"}
        self._write(line.get(state, f"Failed: {more.get('error')}"), state=state, **step_document(step, friend), **more)

    def idle(self, why: str) -> None:
        """Log why nothing is done, once, after two checks with the same reason. An empty reason means healthy."""
        text = f"No action: {why}." if why else "The cluster is healthy."
        is_passing, self._seen = text != self._seen and bool(why), text
        if text != self._idle and not is_passing:
            self._idle = text
            self._write(text, state="idle", why=why)

    def _write(self, line: str, **facts: Any) -> None:
        now = datetime.now(UTC).astimezone()
        document = json.dumps({"time": now.isoformat(timespec="seconds"), **facts})
        self._say(document if self._as_json else f"{now:%H:%M:%S} {line}")
        if self._file is not None:
            try:
                with self._file.open("a") as file:
                    file.write(document + "\n")
            except OSError:
                pass  # a full disk must not stop the keeper; stdout has the line too
