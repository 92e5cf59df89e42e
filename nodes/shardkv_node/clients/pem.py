"""Why a certificate and its key cannot be loaded: Python's ssl says little more than "PEM lib"."""

import re
from pathlib import Path
from typing import Final

_CERTIFICATE: Final = re.compile(rb"^-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----", re.MULTILINE)
_KEY: Final = re.compile(rb"^-----BEGIN (?:[A-Z0-9]+ )*PRIVATE KEY-----", re.MULTILINE)
_LOCKED: Final = re.compile(rb"^(?:-----BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED)", re.MULTILINE)
#: How DER begins, and with it PKCS#12: with a sequence whose length takes two bytes.
_DER: Final = b"\x30\x82"


def why(error: OSError) -> str:
    """The bare reason in an error of the file system or of OpenSSL."""
    return str(getattr(error, "reason", None) or error.strerror or error)


def trouble(certificate: str, key: str | None, error: OSError, *, password: bool) -> str:
    """What is wrong with the files that ``load_cert_chain`` has refused with ``error``. ``key``: None if it is in the
    certificate file; ``password``: one was given for it."""
    reason = _unfit(certificate, _CERTIFICATE, "certificate")
    if reason is None:
        key = key or certificate
        reason = _unfit(key, _KEY, "private key")
    if reason is not None:
        return reason
    assert key is not None
    if getattr(error, "reason", None) == "KEY_VALUES_MISMATCH":
        return f"{key} is the key of another certificate than {certificate}"
    if getattr(error, "reason", None) in ("KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
        return (
            f"{key} and {certificate} do not belong together: their keys are of different kinds, such as RSA and ECDSA"
        )
    if _LOCKED.search(Path(key).read_bytes()):
        return f"{key}: bad decrypt, {'the password is wrong' if password else 'the key needs its password'}"
    return f"{certificate} or {key} is damaged: {why(error)}"


def _unfit(path: str, beginning: re.Pattern[bytes], what: str) -> str | None:
    """Why a file holds no PEM of this kind; None if it seems to."""
    try:
        data = Path(path).read_bytes()
    except OSError as error:
        return f"{path}: {why(error)}"
    if beginning.search(data):
        return None
    if data.startswith(_DER):
        return f"{path} is not PEM but binary (DER or PKCS#12); openssl converts it"
    if beginning.search(data.replace(b"\0", b"").lstrip(b"\xef\xbb\xbf\xfe\xff")):
        return f"{path} is not PEM as OpenSSL reads it: save it as plain text, without a byte order mark"
    return f"{path} is not PEM: no start line of a {what}"
