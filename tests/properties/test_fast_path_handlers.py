"""Every compiled handler answers an ordinary request itself, and as its Python command does."""

import pytest

from tests.properties.handler_calls import calls_the_python_function, command_of
from tests.support.engine_client import EngineClient, FastPathClient

from .handler_requests import REQUESTS, fill

#: Their compiled versions replace the command's function instead of being handlers.
LAUNCHERS = {"eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro"}


def test_every_path_has_a_request_here():
    kv = FastPathClient()
    assert {command_of(kv, words).name for words in REQUESTS} == kv.fast_path.handlers() | LAUNCHERS


@pytest.mark.parametrize("words", REQUESTS, ids=lambda words: " ".join(map(str, words[:2])))
def test_the_handler_answers_by_itself_and_as_the_python_function_does(words):
    assert not calls_the_python_function(filled(FastPathClient(), words), words)
    assert outcome(FastPathClient(), words) == outcome(EngineClient(), words)


def test_the_handlers_answer_for_missing_keys_as_the_python_functions_do():
    assert [words for words in REQUESTS if FastPathClient().pipeline(words) != EngineClient().pipeline(words)] == []


def filled(kv, words):
    if words[:2] == ["OBJECT", "FREQ"]:
        kv("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
    fill(kv, large=any(str(word).startswith("large-") for word in words))
    return kv


def outcome(kv, words):
    """The reply to a request, and the data that it leaves."""
    reply, other = filled(kv, words).raw(*words), kv.other()
    return reply, {word: (other.raw("DUMP", word), other("PTTL", word)) for word in words[1:]}


@pytest.mark.parametrize(
    ("state", "spared"),
    [
        ("CONFIG SET maxmemory 1", "LPOP list"),
        ("CONFIG SET min-replicas-to-write 1", "ECHO a"),
        ("CLIENT PAUSE 1000 WRITE", "ECHO a"),
    ],
)
def test_a_state_that_refuses_some_commands_leaves_the_others_to_their_paths(state, spared):
    kv = FastPathClient()
    fill(kv, large=False)
    kv(*state.split())
    kv.engine.replication.downstream.check_min_replicas()
    assert not calls_the_python_function(kv, ["GET", "text"])
    assert not calls_the_python_function(kv, spared.split())
    kv.pipeline(["SET", "text", "changed"])
    assert kv.other()("GET", "text") == "hello"


def test_without_the_fast_path_every_request_calls_its_python_function():
    kv = EngineClient()
    for words in REQUESTS:
        kv.wait(1000)  # ends a wait
        kv.raw("RESET")
        assert calls_the_python_function(kv, words, may_fail=True), words
