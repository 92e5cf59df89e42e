"""MIGRATE inside a transaction or script: the node blocks until the target has replied.

Transactions and scripts must be atomic. Redis blocks for every MIGRATE; here other calls use ``migrate``.
"""

import socket
import ssl
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from hiredis import ProtocolError, Reader, ReplyError

from shardkv.commands.keys.migrate import MigrateBatch, Outcome
from shardkv.utf8 import to_text

from ...clients.tls import Tls, clear_openssl_errors
from ...process.resolver import resolver
from .by_key import needed_before, refusal_of
from .by_key_connections import outcome_of, packed


def carry_now(batch: MigrateBatch, tls: Tls | None) -> Outcome:
    """Send a batch and wait for the replies. The batch's timeout applies to each step."""
    try:
        connection = _connect(batch)
    except socket.gaierror, TimeoutError:
        return Outcome(fault="connecting to the client")
    except OSError:
        return Outcome(fault="writing to target instance")
    with connection:
        try:
            if tls is not None:
                connection = tls.wrapped(connection)
            return _exchange(connection, batch)
        except OSError, ProtocolError, ssl.SSLError:
            if tls is not None:
                clear_openssl_errors()
            return Outcome(fault="reading from target instance")


def _connect(batch: MigrateBatch) -> socket.socket:
    *others, last = resolver.look_up_blocking(to_text(batch.host), batch.timeout)
    for address in others:
        with suppress(OSError):
            return socket.create_connection((address, batch.port), batch.timeout)
    return socket.create_connection((last, batch.port), batch.timeout)


def _exchange(connection: socket.socket, batch: MigrateBatch) -> Outcome:
    reader = Reader(replyError=ReplyError)
    refused = refusal_of(_ask(connection, reader, needed_before(batch, database=0)))
    return refused or outcome_of(_ask(connection, reader, batch.requests))


def _ask(connection: socket.socket, reader: Reader, requests: Sequence[tuple[bytes, ...]]) -> list[Any]:
    """The replies, errors as values. Raises OSError and ProtocolError."""
    connection.sendall(packed(requests))
    replies: list[Any] = []
    while len(replies) < len(requests):
        reply = reader.gets()
        if reply is not False:
            replies.append(reply)
            continue
        data = connection.recv(65536)
        if not data:
            raise OSError("the target closed the connection")
        reader.feed(data)
    return replies
