from ...config import Config
from ...keyspace.database import Database
from .loader import Mark

def load_keys(
    data: bytes, at: int, database: Database, config: Config, expired_before: int, mark: Mark, kept: bool
) -> tuple[int, int]: ...
def take_strings(strings: dict[bytes, bytes], expiries: dict[bytes, int], data: bytes, start: int) -> int: ...
