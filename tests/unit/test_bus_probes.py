"""Probes and pub/sub links between real buses, through a TCP proxy whose connections can get stuck."""

import socket
from contextlib import asynccontextmanager, suppress
from dataclasses import replace

import pytest
import trio
from shardkv_node.cluster import pubsub_links
from shardkv_node.cluster.bus_links import BusLimits
from shardkv_node.cluster.send_window import SMALLEST, SendWindow

from shardkv.cluster.bus.messages import Ping, Publish
from shardkv.cluster.bus.probes import schedule_of
from shardkv.cluster.events import LinkLost, LinkUp, Received
from tests.unit.bus_peers import HOST, SECRET, Peer, connected, header, listen, until

TIMEOUT = 2.0
SCHEDULE = schedule_of(TIMEOUT, is_outbound=True)


class Proxy:
    """Connections are numbered from 0. One in ``stuck`` carries nothing towards the acceptor."""

    def __init__(self, target):
        self.listener, self.target = listen(), target
        self.port = self.listener.socket.getsockname()[1]
        self.stuck, self.holding, self.scopes, self.carried = set(), set(), [], []

    async def serve(self, near):
        number = len(self.scopes)
        self.scopes.append(trio.CancelScope())
        self.carried.append(0)

        async def carry(source, sink):
            with suppress(trio.BrokenResourceError):
                async for data in source:
                    while source is near and number in self.stuck:
                        self.holding.add(number)
                        await trio.sleep(0.002)
                    self.carried[number] += len(data)
                    await sink.send_all(data)
            self.scopes[number].cancel()

        with self.scopes[number]:
            async with await trio.open_tcp_stream(HOST, self.target.port) as far, trio.open_nursery() as nursery:
                nursery.start_soon(carry, near, far)
                nursery.start_soon(carry, far, near)


@asynccontextmanager
async def linked(secret=b"", limits=None):
    async with Peer("a", secret).running() as a, Peer("b", secret, limits).running() as b, trio.open_nursery() as tasks:
        proxy = Proxy(b)
        tasks.start_soon(trio.serve_listeners, proxy.serve, [proxy.listener])
        await connected(a, proxy)
        await round_trip(a, b)
        yield a, b, proxy
        tasks.cancel_scope.cancel()


async def round_trip(a, b, sent=None):
    """Afterwards all that was sent on the main link before has arrived, and so have the answers."""
    for one, link, other in ((a, 1, b), (b, -1, a)):
        count = sum(isinstance(each, Ping) for each in other.heard())
        one.bus.send(link, Ping(sent or header("b" if one is b else "a")))
        await until(lambda: sum(isinstance(each, Ping) for each in other.heard()) > count)  # noqa: B023 - awaited now


def check(peer, times=1, *, is_excused=False):
    for _ in range(times):
        peer.bus.check_links(TIMEOUT, lambda node: is_excused)


def publish(peer, numbers):
    for number in numbers:
        peer.bus.send(1, Publish(header("a"), b"%d" % number, bytes(100_000)))


def numbers_at(peer):
    return [int(each.channel) for each in peer.heard() if isinstance(each, Publish)]


async def open_pubsub_link(a, b):
    publish(a, range(100))
    await until(lambda: a.bus._links[1].carrier and not a.bus._links[1].carrier.is_held and len(numbers_at(b)) == 100)


@pytest.mark.parametrize("secret", [b"", SECRET])
def test_an_idle_link_that_answers_stays_and_the_machine_hears_nothing(secret):
    async def main():
        async with linked(secret) as (a, b, _):
            events, link = (len(a.events), len(b.events)), a.bus._links[1]
            for _ in range(3 * SCHEDULE.close):
                check(a)
                check(b)
                await until(lambda: not link.probes)
            assert (len(a.events), len(b.events)) == events

    trio.run(main)


@pytest.mark.parametrize("excused", [0, 20])
def test_a_stuck_link_ends_at_the_limit_which_waits_for_a_busy_peer(excused):
    async def main():
        async with linked() as (a, _, proxy):
            proxy.stuck.add(0)
            check(a, SCHEDULE.probe)
            check(a, excused, is_excused=True)
            check(a, SCHEDULE.close - SCHEDULE.probe - 1)
            assert not a.bus._links[1].scope.cancel_called
            check(a)
            await until(lambda: a.events[-1] == LinkLost(1))

    trio.run(main)
    assert SCHEDULE.close == TIMEOUT + 4


@pytest.mark.parametrize("secret", [b"", SECRET])
def test_a_backlog_moves_to_a_pubsub_link_and_keeps_its_order(secret):
    async def main():
        async with linked(secret) as (a, b, proxy):
            proxy.stuck.add(0)
            publish(a, range(200))
            await until(lambda: a.bus._links[1].carrier)
            publish(a, range(200, 210))
            assert a.bus.congested_nodes() == ["b"]
            proxy.stuck.clear()
            await until(lambda: len(numbers_at(b)) == 210)
            assert numbers_at(b) == list(range(210))
            assert proxy.carried[1] > proxy.carried[0]
            assert {event.link for event in b.events} == {-1}
            assert [type(event) for event in a.events if not isinstance(event, Received)] == [LinkUp]
            assert (a.accepted[1:], a.bus.totals(), b.bus.totals()) == ([], (1, 0), (1, 0))

    trio.run(main)


def test_a_ping_passes_a_stuck_pubsub_link_whose_messages_then_have_its_header():
    async def main():
        async with linked() as (a, b, proxy):
            await open_pubsub_link(a, b)
            a.bus.send(1, small := Publish(header("a"), b"100", b"the same twice"))
            await until(lambda: len(numbers_at(b)) == 101)
            proxy.stuck.add(1)
            a.bus.send(1, small)
            await round_trip(a, b, later := replace(header("a"), current_epoch=9))
            proxy.stuck.clear()
            await until(lambda: len(numbers_at(b)) == 102)
            assert b.heard()[-1] == replace(small, header=later)

    trio.run(main)


def test_the_backlog_of_a_dead_pubsub_link_returns_to_the_main_link():
    async def main():
        async with linked() as (a, b, proxy):
            await open_pubsub_link(a, b)
            proxy.stuck.add(1)
            publish(a, range(100, 600))
            while a.bus._links[1].carrier is not None:
                check(a)
                await round_trip(a, b)
            await until(lambda: numbers_at(b)[-1] == 599)
            assert numbers_at(b) == sorted(numbers_at(b))
            assert LinkLost(1) not in a.events

    trio.run(main)


def test_a_password_that_is_set_later_does_not_keep_the_pubsub_link_out():
    async def main():
        async with linked() as (a, b, _):
            a.bus._passwords = b.bus._passwords = lambda: [b"the hash of a password"]
            await open_pubsub_link(a, b)

    trio.run(main)


def test_a_refused_pubsub_link_costs_no_message():
    async def main():
        async with linked(limits=BusLimits(links=1)) as (a, b, proxy):
            proxy.stuck.add(0)
            publish(a, range(100))
            await until(lambda: b.bus.statistics().links_refused and a.bus._links[1].pubsub is None)
            proxy.stuck.clear()
            await until(lambda: numbers_at(b) == list(range(100)))
            assert LinkLost(1) not in a.events

    trio.run(main)


def test_a_pubsub_link_ends_with_its_main_link_and_its_backlog_is_counted():
    async def main():
        async with linked() as (a, b, proxy):
            await open_pubsub_link(a, b)
            proxy.stuck.add(1)
            publish(a, range(500))
            proxy.scopes[0].cancel()
            await until(lambda: a.events[-1] == LinkLost(1) and b.events[-1] == LinkLost(-1))
            assert a.events[-2].count > 0
            await until(lambda: not (a.bus._ready or b.bus._ready or b.bus._inbound))
            assert a.bus.totals() == (0, 0)

    trio.run(main)


def test_the_last_messages_of_a_peer_that_has_left_still_arrive():
    async def main():
        async with linked() as (a, b, proxy):
            await open_pubsub_link(a, b)
            proxy.stuck.add(1)
            a.bus.send(1, Publish(header("a"), b"100", b"last words"))
            await until(lambda: 1 in proxy.holding)
            b.bus._links[-1].sock.shutdown(socket.SHUT_RD)  # The end of the main link arrives first.
            await until(lambda: b.bus._links[-1].sock is None)
            proxy.stuck.clear()
            await until(lambda: numbers_at(b)[-1] == 100)
            proxy.scopes[1].cancel()
            await until(lambda: b.events[-1] == LinkLost(-1))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(pubsub_links, "SLOW_ANSWER", 60)
        trio.run(main)


@pytest.mark.parametrize(("rate", "round_trip"), [(0.5e6, 0.01), (10e6, 0.001), (50e6, 0.08)])
def test_the_window_fills_a_path_but_not_its_queue(rate, round_trip):
    window, carried, history, step = SendWindow(), 0.0, [], 0.001
    for tick in range(10_000):
        carried = min(carried + rate * step, window.sent)
        history.append(carried)
        acknowledged = int(history[max(tick - int(round_trip / step), 0)])
        while window.has_room(window.sent - acknowledged, tick * step, 0.2):
            window.sent += 65536
        assert window.sent - carried <= max(SMALLEST, rate * 0.2) + 65536
    assert history[-1] - history[-1001] > 0.99 * rate
