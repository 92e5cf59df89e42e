from ...config import Config
from ...keyspace.database import Database
from .loader import Mark

def load_keys(
    data: bytes,
    at: int,
    database: Database,
    config: Config,
    expired_before: int,
    stamp: int,
    mark: Mark | None,
    kept: bool,
) -> tuple[int, int]: ...
def check_keys(data: bytes, start: int, config: Config, kept: bool) -> int: ...
def list_keys(
    data: bytes, start: int, config: Config, keys: list[bytes], commands: bytearray | None, of_snapshot: bool = False
) -> int: ...
