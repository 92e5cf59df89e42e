"""Every keyspace event in the source code has a class."""

import ast

from shardkv.pubsub.notify import ALL, CLASS_OF, event_channel, key_channel, wanted
from tests.repository.sources import modules

#: The position of the event argument in each call that emits one.
PLACES = {"touch": 1, "delete": 1, "notice": 2, "signal_modified": 2, "removed": 2}


def _called(call: ast.Call) -> str:
    """The last name of what is called."""
    match call.func:
        case ast.Attribute(attr=name) | ast.Name(id=name):
            return name
    return ""


def _events_named() -> dict[str, str]:
    """The literal event names in those calls, each with a source location."""
    found = {}
    for path, tree in modules("shardkv"):
        if "types" in path.parts:
            continue  # events of modules are of class d
        for node in ast.walk(tree):
            if not isinstance(node, ast.Call) or (place := PLACES.get(_called(node))) is None:
                continue
            words = [*node.args[place : place + 1], *(word.value for word in node.keywords if word.arg == "event")]
            for word in words:
                if isinstance(word, ast.Constant) and isinstance(word.value, str):
                    found[word.value] = f"{path}:{node.lineno}"
    return found


def test_every_event_in_the_source_has_a_class() -> None:
    named = _events_named()
    assert {"set", "del", "expired", "evicted", "new", "keymiss"} <= set(named)
    assert {event: place for event, place in named.items() if event not in CLASS_OF} == {}


def test_a_stands_for_all_classes_but_misses_and_new_keys() -> None:
    every = set(CLASS_OF.values())
    assert every - set(ALL) == set("mnoc")
    asked = wanted("AE")
    assert asked is not None
    assert asked.events == {event for event, letter in CLASS_OF.items() if letter not in "mnoc"}


def test_events_that_no_subscriber_could_receive_are_skipped() -> None:
    assert [wanted(letters) for letters in ("", "K", "E", "KE", "A", "g$")] == [None] * 6


def test_letters_choose_classes_and_channels() -> None:
    asked = wanted("Kx")
    assert asked is not None
    assert asked.events == {"expired"}
    assert (asked.by_key, asked.by_event) == (True, False)


def test_channels_are_spelled_as_in_redis() -> None:
    assert key_channel(0, b"a b") == b"__keyspace@0__:a b"
    assert event_channel(15, "rename_to") == b"__keyevent@15__:rename_to"


def test_d_stands_for_the_events_of_modules() -> None:
    asked = wanted("KEd")
    assert asked is not None
    assert (asked.includes("json.set"), asked.includes("set")) == (True, False)
