"""What a node that has reached its maxmemory says."""

import re

from tests.support.engine_client import EngineClient

OUT = "OOM command not allowed when used memory > 'maxmemory'."


def told(kv: EngineClient, section: str, field: str) -> str:
    found = re.search(rf"^{field}:(.*)\r$", str(kv("INFO", section)), re.MULTILINE)
    assert found is not None, field
    return found[1]
