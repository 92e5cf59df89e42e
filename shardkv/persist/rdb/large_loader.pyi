from typing import Any

from ...config import Config
from .rows import IsLarge

def measure_shortfall(kind: int, data: bytes, start: int) -> int: ...
def read_large(
    kind: int, data: bytes, start: int, is_large: IsLarge, limits: Config
) -> tuple[Any, Any, int] | None: ...
def find_last_id(first: int, blob: bytes) -> int | None: ...
