"""When certificates expire, and whether a node's peers would accept its own."""

import binascii
import re
import ssl
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Final, NamedTuple

_PEM: Final = re.compile(rb"-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----([^-]*)-----END")
#: The DER tags of a certificate's optional version, and of a time whose year has two digits.
_VERSION, _SHORT_TIME = 0xA0, 0x17
#: OpenSSL's codes of the reasons for which every peer refuses a certificate, whichever authorities it trusts.
_NOT_YET_VALID, _EXPIRED, _WRONG_PURPOSE = 9, 10, 26
#: No version of TLS needs more round trips for its handshake.
_ROUND_TRIPS: Final = 4


class Refusal(NamedTuple):
    """Why a handshake fails. Unless that is ``certain``, a peer with other options could still accept it."""

    text: str
    certain: bool


def expiry_times(path: str) -> list[int]:
    """The Unix time at which each readable certificate of a PEM file expires.

    ``ssl`` only tells that for an authority, or after a successful handshake.
    """
    times = []
    with suppress(OSError):
        for text in _PEM.findall(Path(path).read_bytes()):
            with suppress(ValueError, IndexError):
                signed = _elements(_elements(binascii.a2b_base64(text))[0][1])[0][1]
                _serial, _algorithm, _issuer, validity, *_ = (
                    body for tag, body in _elements(signed) if tag != _VERSION
                )
                tag, end = _elements(validity)[1]
                century = "" if tag != _SHORT_TIME else "20" if end < b"50" else "19"
                moment = datetime.fromisoformat(f"{century}{end[:-7].decode()}T{end[-7:].decode()}")
                times.append(int(moment.timestamp()))
    return times


def _elements(der: bytes) -> list[tuple[int, bytes]]:
    """The tag and the contents of each element. Raises IndexError if one is cut off."""
    found, at = [], 0
    while at < len(der):
        tag, size, at = der[at], der[at + 1], at + 2
        if size & 0x80:
            width = size & 0x7F
            size, at = int.from_bytes(der[at : at + width]), at + width
        found.append((tag, der[at : at + size]))
        at += size
    return found


def try_handshake(server: ssl.SSLContext, client: ssl.SSLContext) -> Refusal | None:
    """Connect a node's two contexts to each other in memory, as two nodes with the same options would connect."""
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    verifiers = {
        "server": client.wrap_bio(to_client, to_server),
        "client": server.wrap_bio(to_server, to_client, server_side=True),
    }
    for role, verifier in [*verifiers.items()] * _ROUND_TRIPS:
        try:
            verifier.do_handshake()
        except ssl.SSLWantReadError:
            continue
        except ssl.SSLCertVerificationError as error:
            text = f"its certificate is not valid for a TLS {role} ({error.verify_message})"
            if error.verify_code == _WRONG_PURPOSE:
                text += f". It needs the extended key usage {role}Auth"
                text += ", or the node needs a tls-client-cert-file with that" if role == "client" else ""
            return Refusal(text, error.verify_code in (_NOT_YET_VALID, _EXPIRED, _WRONG_PURPOSE))
        except ssl.SSLError as error:
            return Refusal(f"a handshake with its own certificate fails ({error.reason or error})", False)
    return None
