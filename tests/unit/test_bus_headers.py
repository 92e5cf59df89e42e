"""A message leaves out what the last header on its link has said."""

from dataclasses import replace

import msgpack
import pytest

from shardkv.cluster.bus.headers import LinkDecoder, pack_after
from shardkv.cluster.bus.messages import VERSION, Ping
from shardkv.cluster.bus.wire import BUS, Malformed
from shardkv.cluster.failover.position import Position
from tests.unit.bus_peers import header

FIRST = header("a")


@pytest.mark.parametrize(
    ("changes", "is_short"),
    [({}, True), ({"offset": 9, "keys": 2, "position": Position(1, 9)}, True), ({"config_epoch": 77}, False)],
)
def test_the_receiver_gets_the_whole_header(changes, is_short):
    decoder, ping = LinkDecoder(), Ping(replace(FIRST, **changes))
    assert decoder.unpack(BUS.pack(Ping(FIRST))) == Ping(FIRST)
    payload = pack_after(ping, FIRST)
    assert len(payload) < 30 if is_short else payload == BUS.pack(ping)
    assert decoder.unpack(payload) == decoder.unpack(pack_after(ping, ping.header)) == ping


def test_the_first_header_of_a_link_must_be_whole():
    with pytest.raises(Malformed):
        LinkDecoder().unpack(pack_after(Ping(FIRST), FIRST))


@pytest.mark.parametrize("rest", [(), (None,), (7,), ((1,),), (("x", 1, None),), ((1, 2, 3),), ((1, 2, 3, 4),)])
def test_anything_else_in_its_place_is_refused(rest):
    decoder = LinkDecoder()
    decoder.unpack(BUS.pack(Ping(FIRST)))
    with pytest.raises(Malformed):
        decoder.unpack(msgpack.packb((VERSION, 0, *rest)))
