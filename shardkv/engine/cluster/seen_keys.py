"""Takes the keys that a user may not use out of the replies of other shards, which a node asks as a node."""

from collections.abc import Callable

from ...cluster.proxy.division import first_error
from ...cluster.proxy.remote_requests import Plan
from ...commands.keys.keys import ONLY_HIDDEN_KEYS, RANDOM_DRAWS
from ...resp.encoder import encode
from ...resp.reply_cutter import elements, text_of
from ...state.session import Session


def seen_keys(session: Session, plan: Plan) -> Plan:
    """The plan for KEYS."""
    reply = yield from plan
    return reply if session.sees_every_key or first_error([reply]) else encode(_seen(session, reply), session.resp3)


def seen_page(session: Session, plan: Plan) -> Plan:
    """The plan for a page of a scan."""
    reply = yield from plan
    if session.sees_every_key or first_error([reply]):
        return reply
    cursor, names = elements(reply)
    return encode([text_of(cursor), _seen(session, names)], session.resp3)


def seen_random_key(session: Session, draw: Callable[[], Plan]) -> Plan:
    """The plan for RANDOMKEY."""
    for _ in range(RANDOM_DRAWS):
        reply = yield from draw()
        if first_error([reply]) or (name := text_of(reply)) is None or session.seen_keys([name]):
            return reply
    return f"-{ONLY_HIDDEN_KEYS}\r\n".encode()


def _seen(session: Session, array: bytes) -> list[bytes]:
    return session.seen_keys([text_of(name) or b"" for name in elements(array)])
