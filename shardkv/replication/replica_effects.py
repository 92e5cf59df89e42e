"""What the caller of ``ReplicaLink`` must do, in the order given."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Dial:
    """Connect to the primary, then call ``connected`` or ``lost``."""


@dataclass(frozen=True, slots=True)
class Hangup:
    """Close the connection, discard further data, and do not call ``lost``."""


@dataclass(frozen=True, slots=True)
class Send:
    """Bytes for the primary."""

    data: bytes


@dataclass(frozen=True, slots=True)
class FullSync:
    """A full sync starts, with the primary's replication id and the snapshot's offset."""

    replication_id: str
    offset: int


@dataclass(frozen=True, slots=True)
class Incoming:
    """The snapshot begins. ``size`` in bytes, None: it is ended by a mark."""

    size: int | None


@dataclass(frozen=True, slots=True)
class Chunk:
    """A piece of the snapshot."""

    data: bytes


@dataclass(frozen=True, slots=True)
class Transferred:
    """The snapshot is complete: load it, then call ``loaded`` or ``fail``."""


@dataclass(frozen=True, slots=True)
class Continued:
    """A partial resync was accepted. ``replication_id`` is the primary's current id."""

    replication_id: str


@dataclass(frozen=True, slots=True)
class FailoverRefused:
    """The peer refused to become the primary."""

    reply: str


@dataclass(frozen=True, slots=True)
class Online:
    """From here on the stream flows, and acknowledgements are due."""


@dataclass(frozen=True, slots=True)
class Streamed:
    """Bytes of the stream."""

    data: bytes


@dataclass(frozen=True, slots=True)
class Note:
    """A line for the log."""

    level: str
    text: str


type Effect = (
    Dial
    | Hangup
    | Send
    | FullSync
    | Incoming
    | Chunk
    | Transferred
    | Continued
    | FailoverRefused
    | Online
    | Streamed
    | Note
)
