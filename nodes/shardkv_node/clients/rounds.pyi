from shardkv.engine.engine import Engine
from shardkv.engine.lane.core import Lane
from shardkv.state.session import Session

from .connection import Connection
from .fast_rounds import RoundsHost

class Rounds:
    commits: bool
    holds: bool
    patience: float
    def __init__(
        self,
        lane: Lane,
        reactor: RoundsHost,
        engine: Engine,
        epoll: int,
        answered: list[Connection],
        woken: dict[Session, None],
        postponed: dict[Session, None],
    ) -> None: ...
    def take(self, fd: int, connection: Connection) -> None: ...
    def drop(self, fd: int) -> None: ...
    def serve(self, wait: float, until: float) -> bool: ...
    def let_go(self, connection: Connection, data: bytes) -> bytes: ...
