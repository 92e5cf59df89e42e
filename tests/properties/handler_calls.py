"""Finds out whether a compiled handler has answered a request."""

import sys


def command_of(kv, words):
    table = kv.engine.commands.names.table
    return table.get(f"{words[0]}|{words[1]}".lower() if words[1:] else "") or table[words[0].lower()]


def calls_the_python_function(kv, words, may_fail=False):
    code, calls = command_of(kv, words).run.__code__, []
    sys.setprofile(lambda frame, event, _: calls.append(event) if frame.f_code is code else None)
    try:
        reply = kv.raw(*words)
    finally:
        sys.setprofile(None)
    assert may_fail or not reply.startswith(b"-"), reply
    return bool(calls)
