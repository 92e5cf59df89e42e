"""A live import's position file: its location, and invalid contents."""

import pwd
from pathlib import Path

import pytest
from shardkv_cli.address import Address
from shardkv_cli.exits import Failure
from shardkv_cli.live.position import Part, Position, read_position, usual_path, write_position

NEW = Address("new", 7000)


def test_a_position_file_is_read_back_and_any_other_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "position"
    position = Position("old:6379", str(NEW), False, (Part(((0, 99), (200, 300)), "1" * 40, 7, 0),))
    write_position(path, position)
    assert read_position(path, NEW) == position
    assert read_position(path, Address("other", 7000)) is None
    written = path.read_text()
    for text in ("", "[]", "null", written.replace("7,", '"x",'), written.replace('"offset"', '"place"')):
        path.write_text(text)
        with pytest.raises(Failure, match="is not the position of an import"):
            read_position(path, NEW)


def test_a_user_without_a_home_is_asked_to_name_a_file(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)
    monkeypatch.setenv("HOME", "/ada")
    assert usual_path(NEW) == Path("/ada/.local/state/shardkv/import-new-7000.json")

    def unknown(number: int) -> None:
        raise KeyError(number)

    monkeypatch.delenv("HOME")
    monkeypatch.setattr(pwd, "getpwuid", unknown)
    with pytest.raises(Failure, match="--position"):
        usual_path(NEW)
