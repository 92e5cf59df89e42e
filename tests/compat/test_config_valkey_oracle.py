"""Valkey 9's options and their default values are accepted, so that its config files can start a node."""

from __future__ import annotations

import pytest

from shardkv.config import Config, Line
from shardkv.config.conffile import words_of
from shardkv.config.quoting import quote, to_text
from tests.support.oracle import SETTINGS, Valkey

pytestmark = pytest.mark.extended

#: Switches for Valkey's own tests, which config files do not contain.
OF_ITS_TESTS = {"enable-debug-assert"}


@pytest.fixture(scope="module")
def options() -> dict[str, str]:
    """All that a server shows, with its values."""
    with Valkey(**SETTINGS) as server, server.client() as client:
        shown = client.must("CONFIG", "GET", "*")
    assert isinstance(shown, list)
    words = [to_text(word) for word in shown if isinstance(word, bytes)]
    return dict(zip(words[::2], words[1::2], strict=True))


def test_every_option_is_known_and_takes_the_value_that_it_has_there(options: dict[str, str]) -> None:
    assert len(options) > 200
    assert options.keys() - OF_ITS_TESTS <= Config.names.keys()
    lines: list[Line] = []
    for number, (name, value) in enumerate(options.items(), start=1):
        if value or name not in ("replicaof", "slaveof"):  # these have no form for "none"
            line = words_of(f"{name} {quote(value)}", "valkey.conf", number)
            assert line is not None
            lines.append(line)
    config = Config()
    config.load(lines)
    assert config.port == int(options["port"])
