"""A job is a page as PHP serves it: connect, log in, select a database, two commands, close."""

import os
import socket
import time

PAGE = (
    b"*3\r\n$4\r\nAUTH\r\n$7\r\ndefault\r\n$6\r\nsecret\r\n",
    b"*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n",
    b"*2\r\n$3\r\nGET\r\n$4\r\npage\r\n",
    b"*4\r\n$5\r\nSETEX\r\n$4\r\npage\r\n$2\r\n60\r\n$4\r\ntext\r\n",
)
ADDRESS = ("127.0.0.1", int(os.environ["PORT"]))

with socket.create_connection(ADDRESS) as operator:
    operator.sendall(b"CONFIG SET requirepass secret\r\n")
    assert operator.recv(100) == b"+OK\r\n"
    began = time.time()
    for _ in range(int(os.environ["JOBS"])):
        with socket.create_connection(ADDRESS) as connection:
            for request in PAGE:
                connection.sendall(request)
                assert connection.recv(100)[:1] in (b"+", b"$")
    print(time.time() - began)
    operator.sendall(b'CONFIG SET requirepass ""\r\n')
    assert operator.recv(100) == b"+OK\r\n"
