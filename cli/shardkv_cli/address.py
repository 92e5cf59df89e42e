"""Parses node addresses: HOST:PORT, URLs, and the form in CLUSTER NODES."""

import re
from dataclasses import dataclass
from ipaddress import IPv6Address
from typing import Final
from urllib.parse import unquote, urlsplit

import click

HIGHEST_PORT = 65535
USUAL_PORT = 6379  #: of a URL without one

_PLAIN: Final = ("redis", "valkey", "tcp")
_SECURE: Final = ("rediss", "valkeys")
#: Stripped from a pasted address: whitespace, quotes, commas and byte order marks (including UTF-16's, which a shell
#: passes as two invalid bytes).
_AROUND: Final = " \t\r\n\v\f\u00a0\u200b\ufeff\udcff\udcfe\"'\u201c\u201d\u2018\u2019<>,;"
_BETWEEN: Final = re.compile(r"[\s,;]+")
#: The suffix in CLUSTER NODES: the bus port and names.
_BUS: Final = re.compile(r"@[0-9]+(,[^:,]*)*")
#: The path of a URL that was pasted without its scheme.
_LOGIN: Final = re.compile(r"^(.*?://|).*@(?!\d+(?:,|\s*$))", re.DOTALL)
_PATH: Final = re.compile(r"/[0-9]*")


@dataclass(frozen=True, slots=True, order=True)
class Address:
    """Where a node listens for clients. ``host`` has no brackets; ``str()`` adds them where IPv6 needs them."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True, slots=True)
class Place:
    """An address with the credentials and TLS flag from its URL."""

    address: Address
    user: str | None = None
    password: str | None = None
    tls: bool = False


def parse_place(text: str) -> Place:
    """Reads ``host:port``, ``[ipv6]:port``, ``redis://user:password@host:port/0`` or the address in a line of CLUSTER
    NODES; raises ValueError with a sentence that names ``text`` without its login."""
    word, text = text.strip(_AROUND), _LOGIN.sub(r"\1...@", text)
    if "://" in word:
        return _parse_url(text, word)
    shown = _BUS.search(word)
    if shown is not None and shown.end() == len(word):
        host, _, port = word[: shown.start()].rpartition(":")
        return Place(_address(text, host if host.startswith("[") or ":" not in host else f"[{host}]", port))
    if "@" in word:
        return _parse_url(text, f"redis://{word}")
    host, colon, port = word.rpartition(":")
    if "," in word and colon:
        raise ValueError(f"{text!r} names several nodes: give only one, the others are discovered")
    if not colon or not host:
        raise ValueError(f"{text!r} is not HOST:PORT, as in 127.0.0.1:7000 or [::1]:7000")
    return Place(_address(text, host, _PATH.sub("", port)))


def _parse_url(text: str, word: str) -> Place:
    try:
        url = urlsplit(word)
    except ValueError as error:
        raise ValueError(f"{text!r}: {error}") from None
    if url.scheme not in _PLAIN + _SECURE:
        known = "the tools connect over TCP only" if url.scheme == "unix" else "not the URL of a Redis server"
        raise ValueError(f"{text!r}: {known}; a valid URL looks like redis://127.0.0.1:7000")
    if "," in url.netloc.rpartition("@")[2]:
        raise ValueError(f"{text!r} names several nodes: give only one, the others are discovered")
    host, colon, port = url.netloc.rpartition("@")[2].rpartition(":")
    if not colon or port.endswith("]"):
        host, port = host + colon + port, str(USUAL_PORT)
    user, password = url.username, url.password
    if password is None:  # a word alone is the password, as for redis-cli
        user, password = None, user
    return Place(
        _address(text, host, port),
        unquote(user) if user else None,
        unquote(password) if password else None,
        url.scheme in _SECURE,
    )


def _address(text: str, host: str, port: str) -> Address:
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
        try:
            IPv6Address(host)
        except ValueError:
            raise ValueError(f"{text!r}: {host!r} is not an IPv6 address") from None
    elif ":" in host:
        raise ValueError(f"{text!r}: an IPv6 address must be in brackets, as in [::1]:7000")
    if not host:
        raise ValueError(f"{text!r} names no host")
    if not (port.isascii() and port.isdigit() and 0 < int(port) <= HIGHEST_PORT):
        raise ValueError(f"{text!r}: the port must be a number from 1 to {HIGHEST_PORT}")
    return Address(host, int(port))


def parse_address(text: str) -> Address:
    """As ``parse_place``, for the address alone."""
    return parse_place(text).address


# ---- click parameter types: an invalid value is a usage error

_PLACES: Final = "shardkv.places"


def place_word(word: str) -> Place:
    """A separate server, whose URL settings do not apply to the cluster."""
    try:
        return parse_place(word)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


def name_place(place: Place) -> None:
    """Record a cluster node that was named on the command line."""
    context = click.get_current_context(silent=True)
    if context is not None:
        context.meta.setdefault(_PLACES, []).append(place)


def address_word(word: str) -> Address:
    """A cluster node. Its URL settings reach ``access_options`` through ``places_named``."""
    place = place_word(word)
    name_place(place)
    return place.address


def address_words(word: str) -> tuple[Address, ...]:
    """The nodes in one argument, separated by commas or newlines."""
    whole = _BUS.search(word) is not None  # its commas are not separators
    return tuple(address_word(part) for part in ([word] if whole else _BETWEEN.split(word)) if part.strip(_AROUND))


def places_named() -> list[Place]:
    """The nodes of the cluster that the command line names."""
    places: list[Place] = click.get_current_context().meta.get(_PLACES, [])
    return places
