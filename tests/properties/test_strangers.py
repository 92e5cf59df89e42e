"""Before AUTH, all commands except a few connection commands get NOAUTH."""

import hashlib
import hmac
from collections.abc import Callable
from random import Random
from typing import Any, Final

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.compat.machine.draw import request
from tests.support.command_tables import SERVER_COMMANDS
from tests.support.engine_client import EngineClient

#: Commands that need no authentication.
OPEN: Final = frozenset({"auth", "hello", "quit", "reset"})
#: Errors that Redis reports before NOAUTH: an unknown command or a wrong argument count.
_ABORTED: Final = b"-EXECABORT Transaction discarded because of: "
NOAUTH: Final = (b"-NOAUTH Authentication required.\r\n", _ABORTED + b"NOAUTH Authentication required.\r\n")
BEFORE: Final = (
    _ABORTED + b"wrong number of arguments",
    b"-ERR unknown ",
    b"-ERR wrong number of arguments for ",
    b"-ERR DEBUG command not allowed.",
    b"-ERR MODULE command not allowed.",
)
PASSWORD: Final = "correct horse"
#: Ways to require authentication: by requirepass, by the rules of the default user, by turning that user off.
LOCKS: Final = {
    "requirepass": ("CONFIG", "SET", "requirepass", PASSWORD),
    "a password": ("ACL", "SETUSER", "default", f">{PASSWORD}"),
    "nobody": ("ACL", "SETUSER", "default", "off"),
}


@pytest.fixture(scope="module", params=LOCKS)
def owner(request: pytest.FixtureRequest) -> EngineClient:
    """A client that connected before authentication was required. One key exists."""
    kv = EngineClient()
    kv("SET", "secret", "treasure")
    kv(*LOCKS[request.param])
    return kv


@given(seed=st.integers(0, 1 << 32))
def test_an_unauthenticated_client_learns_and_changes_nothing(owner: EngineClient, seed: int) -> None:
    rng = Random(seed)
    sent = owner.propagated()
    for command in rng.sample(list(SERVER_COMMANDS.values()), len(SERVER_COMMANDS)):
        stranger = owner.other()
        words = request(rng, command)
        reply = stranger.raw(*words)
        if command.name in OPEN:
            assert b"treasure" not in reply
        else:
            assert reply in NOAUTH or reply.startswith(BEFORE), (words, reply)
            assert stranger.session.queue is None
            assert not stranger.session.subscribed
        assert not stranger.session.authenticated
        owner.engine.clients.disconnect(stranger.session)
    owner.engine.replication.propagation.sinks.pop()
    assert sent == []
    assert owner("GET", "secret") == "treasure"


def test_every_wrong_guess_is_refused_and_counted() -> None:
    kv = EngineClient()
    kv("CONFIG", "SET", "requirepass", PASSWORD)
    stranger = kv.other()
    guesses = [PASSWORD[:length] for length in range(len(PASSWORD))]
    for guess in guesses:
        assert stranger.raw("AUTH", guess).startswith(b"-WRONGPASS ")
        assert stranger.raw("AUTH", "nobody", guess).startswith(b"-WRONGPASS ")
    assert f"acl_access_denied_auth:{2 * len(guesses)}\r\n" in kv("INFO", "stats")
    assert [entry[1] for entry in kv("ACL", "LOG")] == [len(guesses), len(guesses)]
    assert stranger("AUTH", PASSWORD) == "OK"


def test_a_wrong_password_costs_the_same_for_any_user_and_any_prefix(monkeypatch: pytest.MonkeyPatch) -> None:
    # Timing is unreliable, so count the work: one hash of the guess, and one constant-time comparison per password (at
    # least one).
    kv = EngineClient()
    kv("ACL", "SETUSER", "ada", "on", ">one")
    work: list[str] = []
    for name in ("sha256", "compare_digest"):
        monkeypatch.setattr(f"shardkv.acl.user.{name}", _counted(name, work))
    for name, guess in (("ada", "x"), ("ada", "on"), ("nobody", "one"), ("default", "x"), ("ada", "one")):
        work.clear()
        kv.raw("AUTH", name, guess)
        assert work == ["sha256", "compare_digest"], name


def _counted(name: str, work: list[str]) -> Callable[..., Any]:
    does: Callable[..., Any] = hashlib.sha256 if name == "sha256" else hmac.compare_digest

    def counted(*arguments: Any) -> Any:
        work.append(name)
        return does(*arguments)

    return counted
