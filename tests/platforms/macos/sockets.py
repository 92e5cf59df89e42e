"""Checks the kqueue poller and keepalive. A program, so that it runs in the imitation as well as on a Mac."""

import socket
from contextlib import closing

from shardkv_node.clients.accepting import keepalive
from shardkv_node.clients.poller import READ, WRITE, KqueuePoller, make_poller

ours, theirs = socket.socketpair()
with ours, theirs, closing(make_poller()) as poller:
    assert isinstance(poller, KqueuePoller)
    fd = ours.fileno()
    poller.register(fd, READ)
    assert poller.poll(0) == []
    theirs.send(b"ab")
    assert poller.poll(5) == [(fd, READ)]

    poller.modify(fd, READ | WRITE)
    assert sorted(poller.poll(5)) == [(fd, READ), (fd, WRITE)]
    poller.modify(fd, WRITE)
    assert poller.poll(5) == [(fd, WRITE)]
    poller.modify(fd, 0)
    assert poller.poll(0) == []

    # Unread input, and the end of input, are reported again.
    ours.recv(1)
    poller.follow(fd, READ)
    assert poller.poll(5) == [(fd, READ)]
    ours.recv(1)
    assert poller.poll(0) == []
    theirs.close()
    assert poller.poll(5) == [(fd, READ)]

    poller.unregister(fd)
    assert poller.poll(0) == []
    poller.register(fd, READ)
    assert poller.poll(5) == [(fd, READ)]

with socket.socket() as sock:
    keepalive(sock, 30)
    options = (socket.TCP_KEEPALIVE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT)
    assert [sock.getsockopt(socket.IPPROTO_TCP, option) for option in options] == [30, 10, 3]
