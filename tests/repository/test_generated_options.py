"""The reference of options is that of the table."""

import re
from pathlib import Path

from shardkv.config import Config
from shardkv.config.conffile import read
from shardkv.config.listkinds import Refused
from shardkv.config.reference import conf, markdown
from shardkv.engine.modules.tables import load_config


def test_the_reference_is_current() -> None:
    docs = Path(__file__).parents[2] / "docs"
    assert (docs / "options.md").read_text() == markdown(load_config()), "run: make docs"
    assert (docs / "redis.conf").read_text() == conf(load_config()), "run: make docs"


def test_the_file_to_start_from_is_one_that_is_read() -> None:
    lines = re.sub(r"^#(?=[a-z])", "", conf(load_config()), flags=re.MULTILINE)
    config = load_config()
    config.load(list(read(lines, "redis.conf", lambda pattern: [])))
    assert {name: config.shown(option) for name, option in config.options.items()} == {
        name: load_config().shown(option) for name, option in config.options.items()
    }


def test_the_file_to_start_from_names_an_option_without_a_default() -> None:
    assert "# requirepass <text>" in conf(load_config()).splitlines()


def test_every_option_is_explained_in_sentences() -> None:
    for option in Config.options.values():
        assert option.doc[0].isupper(), option.name
        assert option.doc.endswith("."), option.name
        assert option.group, option.name
        assert option.no_effect is None or option.awaits is None, option.name


def test_every_option_is_read_or_marked_as_without_effect() -> None:
    root = Path(__file__).parents[2]
    read = {
        word
        for folder in ("shardkv", "nodes", "cli")
        for pattern in ("*.py", "*.pyx")
        for path in (root / folder).rglob(pattern)
        if path.parent.name != "options"
        for word in re.findall(r"\w+", path.read_text())
    }
    for option in Config.options.values():
        if not isinstance(option.kind, Refused):
            assert option.attribute in read or option.effect, option.name
