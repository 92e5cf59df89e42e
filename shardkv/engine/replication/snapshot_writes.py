"""Runs the writes that stand between the keys of a snapshot which Valkey has sent to a replica without forking."""

from typing import TYPE_CHECKING

from ...utf8 import to_text
from ...values.corruption import Malformed
from .aof_replay import Replay, ReplayFault

if TYPE_CHECKING:
    from ..engine import Engine


class SnapshotWrites:
    """The writes of one snapshot, which is being loaded into the engine's own databases."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._replay = Replay(engine)

    def run(self, index: int, words: list[bytes]) -> None:
        """Run a write in a database. Raises Malformed if it fails, since the data would then differ from Valkey's."""
        engine, replay, name = self._engine, self._replay, to_text(words[0][:64]).upper()
        if name in ("MULTI", "EXEC"):  # No client sees the data before all of them are loaded.
            return
        command = engine.commands.names.table.get(name.lower())
        if command is not None and not command.keys and name not in ("XGROUP", "FLUSHDB", "SWAPDB"):
            raise Malformed(f"the command {name} between the keys, which cannot be applied there")
        engine.time.begin(engine.time.now, applying_stream=True)
        try:
            replay.feed([[b"SELECT", b"%d" % index], words])
        except ReplayFault as fault:
            raise Malformed(f"a write between the keys has failed: {fault.reason}") from None
        finally:
            engine.time.begin(engine.time.now)
        if replay.refused:
            raise Malformed(f"the write {name} between the keys has failed: {replay.refused[0][1]}")
