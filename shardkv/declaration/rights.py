"""The keys and channels of a request, with the ACL permissions that each needs."""

from functools import cache, reduce
from operator import or_
from typing import Final

from ..acl.selector import READ, WRITE, Reason, Use
from ..acl.user import User
from ..utf8 import to_text
from ..values.globs import Matcher, glob, is_glob
from .flags import KeySpec, KeyUse
from .key_use import depends_on_options, keys_with_use
from .spec import Command

#: A prefix, or a function that matches any other pattern.
type Pattern = bytes | Matcher

_NEEDS: Final = (
    (KeyUse.ACCESS, READ),
    (KeyUse.INSERT, WRITE),
    (KeyUse.UPDATE, WRITE),
    (KeyUse.DELETE, WRITE),
)
#: Pub/Sub commands: the range of their channel arguments, and whether these are patterns.
_CHANNELS: Final[dict[str, tuple[int, int | None, int]]] = {
    "publish": (1, 2, 0),
    "spublish": (1, 2, 0),
    "subscribe": (1, None, 0),
    "ssubscribe": (1, None, 0),
    "psubscribe": (1, None, 1),
}


@cache
def _need(use: KeyUse) -> int | None:
    """The permission that this use requires; None if the argument is not a key."""
    if KeyUse.NOT_KEY in use:
        return None
    return sum({right for flag, right in _NEEDS if flag in use})


@cache
def _fixed_specs(command: Command) -> tuple[tuple[KeySpec, int], ...] | None:
    """The key specs with the permissions they need; None if that depends on the request's options."""
    if command.find_keys is not None or depends_on_options(command):
        return None
    needs = [(spec, _need(spec.use)) for spec in command.keys]
    return tuple((spec, need) for spec, need in needs if need is not None)


def keys_of(command: Command, words: list[bytes]) -> list[Use]:
    """The keys of a request, each with the permission it needs."""
    fixed = _fixed_specs(command)
    if fixed is None:
        found = [(position, _need(use)) for position, use in keys_with_use(command, words)]
        return [(position, need) for position, need in found if need is not None]
    return [(position, need) for spec, need in fixed for position in spec.positions(words) or ()]


def channels_of(command: Command, words: list[bytes]) -> list[Use]:
    """The channels of a request that need permission. Unsubscribing needs none."""
    if command.name not in _CHANNELS:
        return []
    first, end, is_pattern = _CHANNELS[command.name]
    return [(position, is_pattern) for position in range(first, len(words) if end is None else end)]


def patterns_for(user: User, command: Command) -> tuple[tuple[Pattern, ...], ...] | None:
    """A sufficient condition for a request: None if the command is allowed with any arguments. Otherwise it is allowed
    if each of its keys matches a pattern of one group. Requests that do not meet the condition may still be allowed."""
    if command.internal:
        return ()
    selectors = [
        selector
        for selector in user.selectors
        if command.name in selector.allowed and (selector.all_channels or command.name not in _CHANNELS)
    ]
    if any(selector.all_keys or not (command.keys or command.find_keys) for selector in selectors):
        return None
    fixed = _fixed_specs(command)
    need = READ | WRITE if fixed is None else reduce(or_, (need for _, need in fixed), 0)
    return tuple(
        tuple(_pattern(text) for text, granted in selector.keys.items() if granted & need == need)
        for selector in selectors
    )


def _pattern(text: bytes) -> Pattern:
    prefix = text.rstrip(b"*")
    return prefix if prefix and prefix != text and not is_glob(prefix) else glob(text)


def refusal_text(user: bytes, command: Command, words: list[bytes], reason: int, at: int, *, verbose: bool) -> str:
    """Redis's text for an ACL denial. ``verbose`` includes the key or channel."""
    name = to_text(user)
    if reason == Reason.COMMAND:
        return f"User {name} has no permissions to run the '{command.name}' command"
    what = "key" if reason == Reason.KEY else "channel"
    if verbose:
        return f"User {name} has no permissions to access the '{to_text(words[at])}' {what}"
    return f"No permissions to access a {what}"
