"""The bus handshake as a state machine, and frame authentication after it. Uses no socket, clock or randomness.

The dialer sends first::

    dialer                                acceptor
    Hello(version, capabilities, nonce) ->
                                       <- Hello
    Proof                              ->                 only with a cluster-auth-secret on both sides
                                       <- Proof           only after the dialer's was right

An acceptor answers the Hello of an outdated node with a ``Refusal`` alone. After a Hello that node would log only that
the versions differ, and not the way on (``shardkv/releases.py``).

An unauthenticated dialer receives only a Hello. Proofs and keys are derived from the exact bytes of both
Hellos, so version, capabilities and nonces cannot be altered in transit. A proof includes its role, which prevents
reflection. If only one side has a secret, the link is refused and both sides can log why.

Without a secret, two nodes that both have passwords prove one in the same way. The dialer sends ``Proofs``, one for
each of its passwords, and the acceptor answers for the first that it shares, or with an empty ``Proof``. The link is
set up in either case: ``admission`` decides what a peer without a proof may do.

After the proofs, every frame carries a sequence number and a *seal*: a truncated HMAC-SHA256 with a key per link and
direction. An on-path attacker cannot inject, change, replay, reorder or omit frames within the stream.

**This is not encryption.** An eavesdropper can read gossip and published messages, and can test guesses against a
recorded proof, so a secret or password must be long and random. For confidentiality use ``tls-cluster yes``.
"""

import enum
import hashlib
import hmac
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from shardkv import __version__
from shardkv.releases import REFUSAL

from ..events import Credential
from .codec import Malformed
from .wire import VERSION, Codec, FrameCutter, frame

OLDEST = 10  # the version of the bus that ``releases.OLDEST_PEER`` has
NONCE_SIZE = 32
SEAL_SIZE = 16  # bytes of truncated HMAC: a forgery succeeds with 2**-128, and one failure closes the link
NUMBER_SIZE = 8
SEAL_OVERHEAD = NUMBER_SIZE + SEAL_SIZE
SETUP_LIMIT = 4096  # bytes per handshake frame: the most that is buffered for an unauthenticated peer
CAPABILITIES_MAX = 64
PASSWORDS_MAX = 16  # that a node proves or checks


class Role(enum.StrEnum):
    """Which side opened the link. Included in every hash, so the two directions never share a key or proof."""

    DIALER = "dialer"
    ACCEPTOR = "acceptor"

    @property
    def other(self) -> Role:
        """The peer's role."""
        return Role.ACCEPTOR if self is Role.DIALER else Role.DIALER


@dataclass(frozen=True, slots=True)
class Hello:
    """Each side's first message. It reveals no node id; later messages name their sender."""

    version: int
    oldest: int
    nonce: bytes
    secret: bool
    capabilities: tuple[tuple[str, int], ...] = ()
    password: bool = False
    joins: bytes = b""
    """The dialer of a pub/sub link names the link that it belongs to, by the nonce with which it dialled that one."""
    release: str = ""
    """The sender's ``shardkv_version``. It is empty if the sender has the version ``OLDEST`` of the bus."""


@dataclass(frozen=True, slots=True)
class Proof:
    """Proves that the sender knows the secret: an HMAC over its role and both Hellos."""

    proof: bytes


@dataclass(frozen=True, slots=True)
class Proofs:
    """A proof for each of the dialer's passwords."""

    proofs: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class Refusal:
    """Why the sender closes the link. Unauthenticated, so only used for logging."""

    reason: str


SETUP = Codec({1: Hello, 2: Proof, 3: Refusal, 4: Proofs}, limit=SETUP_LIMIT)


@dataclass(frozen=True, slots=True)
class Agreed:
    """The result of a successful handshake."""

    version: int
    """The newest version that both sides support."""
    capabilities: Mapping[str, int]
    """The common capabilities, each at the lower of the two levels."""
    sealed: bool


def _seal_of(keyed: hmac.HMAC, data: bytes) -> bytes:
    """Copying a keyed state is much cheaper than setting up a new one."""
    code = keyed.copy()
    code.update(data)
    return code.digest()[:SEAL_SIZE]


class Sealer:
    """Numbers and seals the payloads of one direction of a link."""

    __slots__ = ("_key", "_number")

    def __init__(self, key: bytes) -> None:
        self._key = hmac.new(key, digestmod="sha256")
        self._number = 0

    def seal(self, payload: bytes) -> bytes:
        """The payload followed by its sequence number and seal."""
        numbered = payload + self._number.to_bytes(NUMBER_SIZE, "big")
        self._number += 1
        return numbered + _seal_of(self._key, numbered)


class Unsealer:
    """Checks the numbers and seals of the other direction."""

    __slots__ = ("_key", "_number")

    def __init__(self, key: bytes) -> None:
        self._key = hmac.new(key, digestmod="sha256")
        self._number = 0

    def unseal(self, sealed: bytes) -> bytes:
        """The verified payload. Raises ``Malformed`` if the seal or the sequence number is wrong."""
        if len(sealed) < SEAL_OVERHEAD:
            raise Malformed("a frame without an authentication code")
        numbered, seal = sealed[:-SEAL_SIZE], sealed[-SEAL_SIZE:]
        if not hmac.compare_digest(_seal_of(self._key, numbered), seal):
            raise Malformed("a frame with a wrong authentication code")
        if int.from_bytes(numbered[-NUMBER_SIZE:], "big") != self._number:
            raise Malformed("a frame out of sequence")
        self._number += 1
        return numbered[:-NUMBER_SIZE]


class Handshake:
    """One side of a link's handshake. Bytes in, bytes out; it ends when ``agreed`` or ``fault`` is set.

    The caller sends ``start()``, then whatever ``feed`` returns, even after a fault (it may contain the reason for the
    peer). The caller enforces the timeout. Once ``agreed`` is set, ``rest`` holds any bytes received after the
    handshake.
    """

    def __init__(
        self,
        role: Role,
        nonce: bytes,
        secret: bytes = b"",
        capabilities: Mapping[str, int] | None = None,
        version: int = VERSION,
        passwords: Sequence[bytes] = (),
        accepted: bytes = b"",
        joins: bytes = b"",
    ) -> None:
        """``nonce``: 32 fresh random bytes. ``secret``: empty for none; then any of ``passwords`` is proven.
        ``accepted``: a second secret that a dialer may prove. ``joins``: see ``Hello``."""
        assert len(nonce) == NONCE_SIZE, "wrong nonce size"
        self.agreed: Agreed | None = None
        self.fault: str | None = None
        self.garbage = False  # the fault is input that no node would send
        self.sealer: Sealer | None = None
        self.unsealer: Unsealer | None = None
        self.proven_secret = b""
        self._role = role
        self._secret = secret
        self._secrets = (secret, accepted) if accepted and role is Role.ACCEPTOR else (secret,)
        self._passwords = () if secret else passwords[:PASSWORDS_MAX]
        offered = tuple(sorted((capabilities or {}).items()))
        self._mine = Hello(version, OLDEST, nonce, bool(secret), offered, bool(self._passwords), joins, __version__)
        self._mine_packed = SETUP.pack(self._mine)
        self._theirs: Hello | None = None
        self._transcript = b""
        self._cutter = FrameCutter(SETUP_LIMIT)

    @property
    def rest(self) -> bytes:
        """The bytes received after the handshake."""
        return self._cutter.held

    @property
    def dialers_hello(self) -> Hello:
        """The first message of the link. It is valid once ``agreed`` is set."""
        assert self._theirs is not None
        return self._mine if self._role is Role.DIALER else self._theirs

    @property
    def credential(self) -> Credential:
        """Whether the peer has proven a password. It is valid once ``agreed`` is set."""
        if not self._passwords:
            return Credential.NOT_NEEDED
        return Credential.MISSING if self.sealer is None else Credential.PROVEN

    def start(self) -> bytes:
        """The first bytes to send: a Hello for the dialer, nothing for the acceptor."""
        return frame(self._mine_packed) if self._role is Role.DIALER else b""

    def feed(self, data: bytes) -> bytes:
        """Process received bytes and return the bytes to send. Never raises."""
        reply = b""
        while self.agreed is None and self.fault is None:
            # One frame at a time: frames after the handshake have other limits and another reader.
            payloads = self._cutter.cut(data, most=1)
            data = b""
            self.fault = self._cutter.fault
            self.garbage = self.fault is not None
            if not payloads:
                break
            try:
                reply += self._take(payloads[0])
            except ValueError as why:
                self.fault = f"invalid handshake: {why}"
                self.garbage = True
        return reply

    def _take(self, payload: bytes) -> bytes:
        message = SETUP.unpack(payload)
        match message:
            case Refusal():
                self.fault = f"the peer refused: {_printable(message.reason)}"
                return b""
            case Hello() if self._theirs is None:
                return self._greeted(message, payload)
            case Proof() if self._theirs is not None and self._secret:
                return self._proven(message)
            case Proofs() if self._theirs is not None and self._passwords and self._role is Role.ACCEPTOR:
                return self._password_proven(message.proofs[:PASSWORDS_MAX])
            case Proof() if self._theirs is not None and self._passwords and self._role is Role.DIALER:
                return self._password_proven((message.proof,))
        raise Malformed("unexpected handshake frame")

    def _greeted(self, theirs: Hello, packed: bytes) -> bytes:
        self._theirs = theirs
        mine, acceptor = self._mine_packed, self._role is Role.ACCEPTOR
        reply = frame(mine) if acceptor and theirs.version >= OLDEST else b""
        why = self._reason_to_refuse(theirs)
        if why is not None:
            self.fault = why[0]
            return reply + refusal(why[1])
        dialed, accepted = (packed, mine) if acceptor else (mine, packed)
        self._transcript = hashlib.sha256(dialed).digest() + hashlib.sha256(accepted).digest()
        if not self._secret and not (self._passwords and theirs.password):
            self._agree()
        elif not acceptor and self._secret:
            reply += self._prove(self._secret)
        elif not acceptor:
            reply += frame(SETUP.pack(Proofs(tuple(self._derive(key, "proof", self._role) for key in self._passwords))))
        return reply

    def _reason_to_refuse(self, theirs: Hello) -> tuple[str, str] | None:
        """Why this Hello is refused, as texts for the local and the peer's log. None if it is accepted."""
        mine = self._mine
        if len(theirs.nonce) != NONCE_SIZE or theirs.nonce == mine.nonce or len(theirs.capabilities) > CAPABILITIES_MAX:
            return ("invalid Hello",) * 2
        if theirs.version < mine.oldest:
            return (REFUSAL,) * 2
        if mine.version < theirs.oldest:
            return (f"the bus of release {mine.release} is too old for release {_printable(theirs.release)}",) * 2
        if mine.secret and not theirs.secret:
            return "the peer has no cluster-auth-secret, this node has one", "cluster-auth-secret is required here"
        if theirs.secret and not mine.secret:
            return "the peer requires a cluster-auth-secret, this node has none", "no cluster-auth-secret is set here"
        return None

    def _proven(self, message: Proof) -> bytes:
        self.proven_secret = next((secret for secret in self._secrets if self._is_proof(secret, message.proof)), b"")
        if not self.proven_secret:
            self.fault = "the peer has a different cluster-auth-secret"
            return refusal("wrong cluster-auth-secret")
        return self._seal(self.proven_secret)

    def _password_proven(self, proofs: tuple[bytes, ...]) -> bytes:
        for key in self._passwords:
            if any(self._is_proof(key, proof) for proof in proofs):
                return self._seal(key)
        self._agree()
        return frame(SETUP.pack(Proof(b""))) if self._role is Role.ACCEPTOR else b""

    def _seal(self, key: bytes) -> bytes:
        """Complete the handshake with a key that the peer has proven, and seal the link with it. Returns the acceptor's
        proof."""
        self.sealer = Sealer(self._derive(key, "key", self._role))
        self.unsealer = Unsealer(self._derive(key, "key", self._role.other))
        self._agree()
        return self._prove(key) if self._role is Role.ACCEPTOR else b""

    def _prove(self, key: bytes) -> bytes:
        return frame(SETUP.pack(Proof(self._derive(key, "proof", self._role))))

    def _is_proof(self, key: bytes, proof: bytes) -> bool:
        return hmac.compare_digest(self._derive(key, "proof", self._role.other), proof)

    def _derive(self, key: bytes, purpose: str, sender: Role) -> bytes:
        """Derive a value from a secret or password that is specific to one purpose, role and link."""
        label = f"shardkv bus {purpose} {sender}\0".encode()
        return hmac.digest(key, label + self._transcript, "sha256")

    def _agree(self) -> None:
        assert self._theirs is not None
        theirs, ours = self._theirs, dict(self._mine.capabilities)
        shared = {name: min(level, ours[name]) for name, level in theirs.capabilities if name in ours}
        version = min(self._mine.version, theirs.version)
        self.agreed = Agreed(version, shared, self.sealer is not None)


def refusal(reason: str) -> bytes:
    """The frame that ends a handshake at any point, and makes the peer log this reason."""
    return frame(SETUP.pack(Refusal(reason)))


def _printable(text: str) -> str:
    """Sanitize untrusted text for a log line."""
    return "".join(c if c.isprintable() else "?" for c in text[:120])
