"""Requests written as text."""

import re
from typing import Any

from tests.support.engine_client import EngineClient


def ask(client: EngineClient, requests: str) -> Any:
    """Sends requests that are separated by ``; `` and returns the last reply."""
    return [client(*request.split()) for request in requests.split("; ")][-1]


def samples(client: EngineClient, requests: str) -> dict[int, float]:
    return {time: float(value) for time, value in ask(client, requests)}


def info(client: EngineClient, key: str) -> dict[str, Any]:
    reply = client("TS.INFO", key)
    return dict(zip(reply[::2], reply[1::2], strict=True))


def with_default_policy(info: bytes) -> bytes:
    """A recorded TS.INFO as Redis 8 gives it, which names the default duplicate policy."""
    return re.sub(rb"(?<=\+duplicatePolicy\r\n)(\$-1|_)", b"+block", info)
