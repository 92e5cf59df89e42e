"""How nodes that have a ``cluster-auth-secret`` log in to each other, whatever the users' passwords are."""

import hmac
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from ..utf8 import to_bytes

if TYPE_CHECKING:
    from ..config import Config

#: No user can have this name, because of its space.
NODE: Final = b"cluster node"


def password_of(secret: bytes) -> bytes:
    """The password of ``NODE``. It does not reveal the secret."""
    return hmac.digest(secret, b"shardkv node login", "sha256").hex().encode()


def login_of(config: Config, *, by_secret: bool) -> tuple[bytes, bytes]:
    """The user and password with which this node logs in to another; either may be empty."""
    if by_secret:
        return NODE, password_of(config.cluster_auth_secret)
    return to_bytes(config.masteruser), config.masterauth


def is_node(name: bytes, password: bytes, secrets: Iterable[bytes]) -> bool:
    """Whether this is the login of a node with one of these secrets."""
    return name == NODE and any(hmac.compare_digest(password_of(secret), password) for secret in secrets if secret)
