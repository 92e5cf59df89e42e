"""launch.conf keeps its options however people save or edit it."""

from collections.abc import Callable
from pathlib import Path

import pytest
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.keeping.home import COUNTING, Home, create_files, options_of
from shardkv_cli.launcher.node_files import LAUNCH_CONF, last_file_and_port, last_options, write_launch_conf
from shardkv_cli.launcher.plan import plan_launch

from shardkv.config import ConfigFault

OWN = """\
cluster-enabled yes
cluster-config-file nodes.conf
logfile node.log
pidfile ""
cluster-auth-secret-file "/data/cluster-secret"
cluster-seeds 127.0.0.1:7000 127.0.0.1:7001
"""
FILE = Path("/etc/redis [old].conf")
GIVEN = [("appendonly", "yes"), ("save", "900 1"), ("logfile", "other.log")]


def edited(folder: Path, edit: Callable[[str], str], own: str = OWN, encoding: str = "utf-8") -> list[tuple[str, ...]]:
    """The options that are kept after an edit."""
    write_launch_conf(folder, FILE, 7000, own, [word for name, value in GIVEN for word in (f"--{name}", value)])
    path = folder / LAUNCH_CONF
    path.write_bytes(edit(path.read_text()).encode(encoding))
    assert last_file_and_port(folder) == (FILE, 7000)
    return [line.words for line in last_options(folder)]


def without_comments(text: str) -> str:
    return "".join(line for line in text.splitlines(True) if not line.startswith("#"))


EDITS = {
    "none": lambda text: text,
    "trailing spaces": lambda text: text.replace("\n", " \t\n"),
    "indented": lambda text: "  " + text.replace("\n", "\n  "),
    "windows": lambda text: text.replace("\n", "\r\n"),
    "blank lines": lambda text: text.replace("\n", "\n\n"),
    "no last newline": str.rstrip,
    "reworded comments": lambda text: text.replace(" line.", " one"),
    "no comments": without_comments,
    "upper case": lambda text: text.replace("\nport ", "\nPORT ").replace("\ninclude ", "\nInclude "),
}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("edit", EDITS)
def test_the_way_of_saving_changes_nothing(tmp_path: Path, edit: str, encoding: str) -> None:
    assert edited(tmp_path, EDITS[edit], encoding=encoding) == GIVEN


@pytest.mark.parametrize("before", ["# Written anew", "port 7000", "logfile node.log", "# The options"])
def test_an_added_option_is_kept_wherever_it_stands(tmp_path: Path, before: str) -> None:
    assert edited(tmp_path, lambda text: text.replace(before, f"maxmemory 1gb\n{before}")) == [
        ("maxmemory", "1gb"),
        *GIVEN,
    ]


def test_a_changed_line_of_the_launcher_is_kept(tmp_path: Path) -> None:
    assert edited(tmp_path, lambda text: text.replace("node.log", "mine.log")) == [("logfile", "mine.log"), *GIVEN]


@pytest.mark.parametrize("edit", ["trailing spaces", "no comments"])
def test_the_password_of_up_is_not_kept(tmp_path: Path, edit: str) -> None:
    assert edited(tmp_path, EDITS[edit], f"{OWN}requirepass secret\nmasterauth secret\n") == GIVEN


@pytest.mark.parametrize("path", ["extra.conf", "/etc/extra.conf"])
def test_an_include_at_the_top_does_not_replace_the_configuration_file(tmp_path: Path, path: str) -> None:
    assert edited(tmp_path, lambda text: f"include {path}\n{text}") == [("include", path), *GIVEN]


def test_an_include_that_cannot_be_told_from_the_configuration_file_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ConfigFault, match=r"line 3: .*move your own include to the end"):
        edited(tmp_path, lambda text: text.replace("port 7000", "include /etc/extra.conf\nport 7000"))


def test_a_line_that_could_be_the_launchers_own_is_named_when_it_is_dropped(tmp_path: Path) -> None:
    assert edited(tmp_path, lambda text: text.replace("# The options", "bind 127.0.0.1\n# The options")) == GIVEN
    assert write_launch_conf(tmp_path, FILE, 7000, OWN, []) == ["bind"]
    assert write_launch_conf(tmp_path, FILE, 7000, OWN.replace(":7001", ":7001 127.0.0.1:7002"), []) == []


def test_a_bad_port_is_reported_with_its_line(tmp_path: Path) -> None:
    with pytest.raises(ConfigFault, match="line 3: 'port 7000 # the first': the port must be one number"):
        edited(tmp_path, lambda text: text.replace("port 7000", "port 7000 # the first"))


def test_nothing_that_a_launch_writes_for_itself_is_taken_for_a_given_option(tmp_path: Path) -> None:
    (file := tmp_path / "redis.conf").write_text("")
    given = ["--maxclients", "200"]
    access = Access(password="secret")
    words = [*options_of("127.0.0.2", access, given), *COUNTING, *given]
    plan = plan_launch(1, 7000, tmp_path, words, file=file)
    create_files(plan, Home(plan, ["spare"], None), access, Address("127.0.0.1", 7100), given)
    assert [line.words for line in last_options(tmp_path)] == [("maxclients", "200")]
