"""The I/O that replication needs. The node's replication manager implements it."""

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from ...replication.primary import Replica


class Transport(Protocol):
    """Sockets, files and forks."""

    def follow(self) -> None:
        """``Replication.link`` has changed: close the old connection and serve the new link, if any."""

    def send_to_primary(self, data: bytes) -> None:
        """Send this to the primary."""

    def break_link(self) -> None:
        """Close the connection to the primary, and reconnect."""

    def resume_stream(self) -> None:
        """Apply the stream that arrived during a pause."""

    def request_snapshot(self) -> None:
        """Make the snapshot that ``Synchronizing.due_snapshot`` describes, now or soon."""

    def attached(self, replica: Replica) -> None:
        """A connection is a replica's from now on."""

    def forget(self, replica: Replica) -> None:
        """Stop sending to a disconnected replica."""

    def aof_offset(self) -> int | None:
        """The replication offset that is fsynced in the AOF; None without an AOF."""


class NoTransport:
    """The transport of an engine without a node."""

    def follow(self) -> None:
        """Nothing connects."""

    def send_to_primary(self, data: bytes) -> None:
        """Discard the data."""

    def break_link(self) -> None:
        """There is no link."""

    def resume_stream(self) -> None:
        """There is no stream."""

    def request_snapshot(self) -> None:
        """No snapshot is made."""

    def attached(self, replica: Replica) -> None:
        """It has no socket."""

    def forget(self, replica: Replica) -> None:
        """Nothing was sent."""

    def aof_offset(self) -> int | None:
        """There is no AOF."""
        return None
