"""The bus names its version and its release, and refuses the peers that are too old."""

from dataclasses import is_dataclass
from hashlib import sha256
from typing import get_args, get_type_hints

import msgpack
import pytest

from shardkv import __version__
from shardkv.cluster.bus.handshake import OLDEST, SETUP, Handshake, Hello, Proof, Proofs, Refusal, Role, refusal
from shardkv.cluster.bus.headers import LinkDecoder
from shardkv.cluster.bus.messages import MESSAGES, VERSION, Ping
from shardkv.cluster.bus.wire import BUS, HEADER, FrameReader, frame
from shardkv.releases import REFUSAL, is_outdated, refuses_outdated
from tests.unit.bus_peers import header

#: The digest of the messages of each version. The entry of a version that was released must never change.
DIGESTS = {13: "6f18debeb92da53d"}


def layout(hint):
    """The types of all fields in their order, also those of nested records."""
    hint = getattr(hint, "__value__", hint)
    if is_dataclass(hint) or hasattr(hint, "_fields"):
        return [(name, layout(each)) for name, each in get_type_hints(hint).items()]
    return [layout(each) for each in get_args(hint)] or getattr(hint, "__name__", "...")


def test_the_version_rises_when_the_messages_change():
    messages = [(code, layout(kind)) for code, kind in sorted(MESSAGES.items())]
    described = repr([messages, *map(layout, (Hello, Proof, Proofs, Refusal))])
    assert sha256(described.encode()).hexdigest()[:16] == DIGESTS[VERSION]
    assert int(__version__.split(".")[1]) >= VERSION


def test_a_hello_names_the_release():
    assert SETUP.unpack(Handshake(Role.DIALER, b"d" * 32).start()[HEADER:]).release == __version__


def test_an_older_bus_gets_only_the_advice_and_can_log_all_of_it():
    acceptor, older = Handshake(Role.ACCEPTOR, b"a" * 32), Handshake(Role.DIALER, b"d" * 32, version=OLDEST - 1)
    assert acceptor.feed(older.start()) == refusal(REFUSAL)
    older.feed(refusal(REFUSAL))
    assert (acceptor.fault, older.fault) == (REFUSAL, f"the peer refused: {REFUSAL}")


def test_a_later_release_that_refuses_this_one_is_named():
    acceptor = Handshake(Role.ACCEPTOR, b"a" * 32)
    acceptor.feed(frame(SETUP.pack(Hello(VERSION + 2, VERSION + 1, b"f" * 32, False, release="9.1.0\n"))))
    assert acceptor.fault == f"the bus of release {__version__} is too old for release 9.1.0?"


@pytest.mark.parametrize(("fields", "is_refused"), [(35, True), (36, True), (37, False)])
def test_a_header_without_the_fields_of_the_last_release_is_refused(fields, is_refused):
    _, code, whole, *rest = msgpack.unpackb(BUS.pack(Ping(header("a"))))
    reader = FrameReader(LinkDecoder())
    messages = reader.feed(frame(msgpack.packb((OLDEST, code, whole[:fields], *rest))))
    assert (messages, reader.fault) == (([], REFUSAL) if is_refused else ([Ping(header("a"))], None))
    assert (reader.outdated is not None) == is_refused


def test_releases_are_compared_by_their_numbers():
    versions = ["0.1.0", "0.9.0", "0.11.0", "0.12.0", "0.12.1", "0.13.0", "1.0.0", "redis 7.0.15", ""]
    assert list(filter(is_outdated, versions)) == ["0.1.0", "0.9.0", "0.11.0"]
    assert list(filter(refuses_outdated, versions)) == ["0.13.0", "1.0.0"]
