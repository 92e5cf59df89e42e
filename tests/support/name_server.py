"""Nodes whose host names a test decides. Their ``getaddrinfo`` reads the names that end in ``.test`` from a file."""

import json
import socket
import sys
import time
from pathlib import Path


class NameServer:
    """The test's side of that file."""

    def __init__(self, folder):
        self.path = folder / "names.json"
        self.set()

    def set(self, *, is_silent=False, **addresses):
        """``set(a=["127.0.0.1"])`` defines ``a.test``, and no other name. While it ``is_silent``, lookups hang."""
        self.path.with_suffix(".new").write_text(json.dumps(None if is_silent else addresses))
        self.path.with_suffix(".new").replace(self.path)

    def program(self, *statements):
        """The words that start a node with this name server, after these further statements."""
        code = [f"import runpy, {__name__} as names", f"names.install({str(self.path)!r})", *statements]
        path = f"import sys; sys.path.append({str(Path(__file__).parents[2])!r})"
        return sys.executable, "-c", "; ".join([path, *code, "runpy.run_module('shardkv_cli.node', None, '__main__')"])


def install(path):
    """Call this in the node."""
    real = socket.getaddrinfo

    def getaddrinfo(host, *words, **more):
        if not (isinstance(host, str) and host.endswith(".test")):
            return real(host, *words, **more)
        while (names := json.loads(Path(path).read_text())) is None:
            time.sleep(0.05)
        if not (addresses := names.get(host.removesuffix(".test"))):
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [entry for address in addresses for entry in real(address, *words, **more)]

    socket.getaddrinfo = getaddrinfo
