"""Cluster seeds: hostnames or addresses of nodes, with their ports."""

import re
from collections.abc import Sequence
from ipaddress import ip_address
from typing import Final, NamedTuple

from .kinds import BadValue, Kind

_PLACE: Final = re.compile(r"(\[[^]]*\]|[^:@\[\]]*):([0-9]{1,9})(?:@([0-9]{1,9}))?", re.ASCII)
_LABEL: Final = re.compile(r"[A-Za-z0-9_-]{1,63}", re.ASCII)
_BUS_OFFSET: Final = 10_000
_PORT_MAX: Final = 65_535
_NAME_MAX: Final = 253


class Seed(NamedTuple):
    """``host`` has no brackets. ``bus_port`` defaults to the client port plus 10000."""

    host: str
    port: int
    bus_port: int

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}" + ("" if self.bus_port == self.port + _BUS_OFFSET else f"@{self.bus_port}")


class Seeds(Kind[tuple[Seed, ...]]):
    """A list of ``host:port`` or ``host:port@busport``."""

    many = True
    label = "host:port[@busport] ..."

    def parse(self, words: Sequence[str]) -> tuple[Seed, ...]:
        return tuple(dict.fromkeys(_seed(word) for word in words if word))

    def render(self, value: tuple[Seed, ...]) -> str:
        return " ".join(map(str, value))

    def lines(self, name: str, value: tuple[Seed, ...], default: tuple[Seed, ...]) -> list[tuple[str, bool]]:
        return [(f"{name} {self.render(value)}" if value else f'{name} ""', value != default)]


def _seed(word: str) -> Seed:
    shown = "".join(letter if letter.isprintable() else "?" for letter in word[:80])
    parts = _PLACE.fullmatch(word)
    if parts is None:
        raise BadValue(f"'{shown}' is not HOST:PORT or HOST:PORT@BUSPORT, as in node-1:6379 or [2001:db8::1]:6379")
    host, port = parts[1], int(parts[2])
    if not _is_host(host):
        raise BadValue(
            f"'{shown}' has no valid host: expected a hostname, an IPv4 address or an IPv6 address in brackets"
        )
    bus_port = int(parts[3]) if parts[3] else port + _BUS_OFFSET
    if not 0 < port <= _PORT_MAX or (parts[3] and not 0 < bus_port <= _PORT_MAX):
        raise BadValue(f"'{shown}': a port is a number from 1 to {_PORT_MAX}")
    if bus_port > _PORT_MAX:
        raise BadValue(f"'{shown}': the default bus port {bus_port} is out of range; use HOST:PORT@BUSPORT")
    return Seed(host.strip("[]"), port, bus_port)


def _is_host(host: str) -> bool:
    if host.startswith("[") or host.replace(".", "").isdigit():
        try:
            return ip_address(host.strip("[]")).version == (6 if host.startswith("[") else 4)
        except ValueError:
            return False
    return len(host) <= _NAME_MAX and all(map(_LABEL.fullmatch, host.removesuffix(".").split(".")))
