"""Validates untrusted bus data before it reaches the view, the log or nodes.conf.

The codec checks types and sizes; this module checks content. Ids, addresses and names become fields of a text file and
of replies, so a space or newline in one could inject other fields.
"""

import re
from typing import TYPE_CHECKING

from ..topology.nodes import BITMAP_BYTES, MASTER, SLAVE, SLOTS, Leader
from ..topology.summary import SUMMARY_BYTES
from ..voters.records import ALL_NODES, NO_LIST, VOTERS, VOTERS_MAX, VoterList

if TYPE_CHECKING:
    from .messages import GossipEntry, Header

_ID = re.compile(r"[0-9a-f]{40}\Z")
_IP = re.compile(r"[0-9A-Za-z.:_%-]{0,255}\Z")
_NAME = re.compile(r"[0-9A-Za-z._-]{0,255}\Z")
_EPOCH_MAX = 1 << 62


def valid_id(node: str) -> bool:
    """Whether it is a node id."""
    return _ID.match(node) is not None


def valid_address(ip: str, port: int, tls_port: int, bus_port: int) -> bool:
    """Whether the address is valid for connecting and for nodes.conf. The ip may be empty."""
    ports = 0 <= port < 65536 and 0 <= tls_port < 65536 and 0 < bus_port < 65536
    return ports and _IP.match(ip) is not None


def valid_name(name: str) -> bool:
    """Whether a host's or node's announced name has only letters, digits, dots, hyphens and underscores."""
    return _NAME.match(name) is not None


def valid_voters(voters: VoterList, current_epoch: int) -> bool:
    """Whether a voter list is valid. It must be absent, or have an epoch that has begun and distinct IDs in sorted
    order."""
    return voters == NO_LIST or (
        0 < voters.epoch <= current_epoch
        and voters.step in (0, 1)
        and ALL_NODES <= voters.acceptors <= VOTERS
        and 0 < len(voters.ids) <= VOTERS_MAX
        and all(map(valid_id, voters.ids))
        and list(voters.ids) == sorted(set(voters.ids))
    )


def valid_leader(leader: Leader, current_epoch: int) -> bool:
    """Whether a leader has a node ID, and was elected in an epoch that has begun."""
    return valid_id(leader.node) and 0 <= leader.epoch <= current_epoch


def valid_header(header: Header) -> bool:
    """Whether a header is valid."""
    return (
        valid_id(header.sender)
        and valid_address(header.ip, header.port, header.tls_port, header.bus_port)
        and len(header.slots) == BITMAP_BYTES
        and len(header.strays) in (0, BITMAP_BYTES)
        and len(header.summary) in (0, SUMMARY_BYTES)
        and 0 <= header.current_epoch < _EPOCH_MAX
        and 0 <= header.config_epoch < _EPOCH_MAX
        and 0 <= header.offset < 1 << 63
        and 0 <= header.keys < 1 << 63
        and all(0 <= slot < SLOTS and valid_id(node) for slot, node in header.migrating + header.importing)
        and (header.primary is None or (valid_id(header.primary) and header.primary != header.sender))
        and bool(header.flags & MASTER) != bool(header.flags & SLAVE)
        and (header.primary is None or bool(header.flags & SLAVE))
        and (not header.shard_id or valid_id(header.shard_id))
        and valid_name(header.hostname)
        and valid_name(header.human_nodename)
        and valid_name(header.zone)
        and 0 <= header.endpoint_port < 65536
        and 0 <= header.replica_port < 65536
        and 0 <= header.metrics_port < 65536
        and valid_voters(header.voters, header.current_epoch)
        and (header.leader is None or valid_leader(header.leader, header.current_epoch))
    )


def valid_entry(entry: GossipEntry) -> bool:
    """Whether gossip names a node that can be added: a valid id and a full address."""
    return valid_id(entry.id) and bool(entry.ip) and valid_address(entry.ip, entry.port, entry.tls_port, entry.bus_port)
