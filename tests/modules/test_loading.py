"""Loading and unloading modules."""

import re
from pathlib import Path

import pytest

from shardkv.config import ConfigFault, cmdline
from shardkv.engine.modules.tables import load_config
from shardkv.errors import ReplyError
from tests.support.engine_client import EngineClient, refused

HEAD = "from shardkv.module import *\n"
GREET = HEAD + "module = Module('greet')\n@module.command('GREET')\ndef greet(ctx): return 1\n"


@pytest.fixture
def greet(tmp_path: Path) -> str:
    (tmp_path / "greet.py").write_text(GREET)
    return str(tmp_path / "greet.py")


def test_a_file_is_loaded_and_unloaded_within_one_pipeline(kv: EngineClient, greet: str) -> None:
    assert kv.pipeline(["MODULE", "LOAD", greet], ["GREET"]) == b"+OK\r\n:1\r\n"
    assert kv("MODULE", "LIST")[-1] == ["name", "greet", "ver", 10000, "path", greet, "args", []]
    assert "module:name=greet,ver=10000," in kv("INFO", "modules")
    replies = kv.pipeline(["GREET"], ["MODULE", "UNLOAD", "greet"], ["GREET"])
    assert replies.startswith(b":1\r\n+OK\r\n-ERR unknown command")
    Path(greet).write_text(GREET.replace("1", "2"), encoding="utf-8-sig", newline="\r\n")
    assert kv.pipeline(["MODULE", "LOAD", greet], ["GREET"]) == b"+OK\r\n:2\r\n"


def test_engines_have_their_own_modules_and_counters(kv: EngineClient) -> None:
    other = EngineClient()
    kv("SET", "a", 1)
    assert "cmdstat_set:calls=1," in kv("INFO", "commandstats")
    assert "cmdstat_set" not in other("INFO", "commandstats")
    assert other.raw("SAMPLE.STEP").startswith(b"-ERR unknown command")
    assert other("CONFIG", "GET", "sample-step") == []


@pytest.mark.parametrize(
    ("name", "source", "reason"),
    [
        ("/usr/lib/redisgraph.so", None, "it is a library for redis-server"),
        ("no_such.package", None, "there is no Python module 'no_such'"),
        ("a/b", None, "neither the name of a Python module nor a .py file"),
        ("missing.py", None, "there is no such file"),
        ("string", None, "it does not define 'module"),
        ("m.py", "import no_such_dependency", "No module named 'no_such_dependency'"),
        ("m.py", "def (", "raised SyntaxError"),
        ("m.py", "\nraise SystemExit(2)", "m.py, line 2"),
        ("m.py", HEAD + "module = Module('m', api=2)", "it needs version 2 of the module interface"),
        ("m.py", GREET.replace("GREET", "GET"), "a command named 'get' exists already"),
        ("m.py", HEAD + "module = Module('vectorset')", "a module named 'vectorset'"),
    ],
)
def test_a_module_that_cannot_be_loaded_is_refused_with_its_cause(
    kv: EngineClient, tmp_path: Path, name: str, source: str | None, reason: str
) -> None:
    if source is not None:
        name = str(tmp_path / name)
        Path(name).write_text(source)
    before = kv("MODULE", "LIST"), kv("COMMAND", "COUNT")
    with pytest.raises(ReplyError, match=f"^ERR Error loading the extension.*{re.escape(reason)}"):
        kv("MODULE", "LOAD", name)
    assert (kv("MODULE", "LIST"), kv("COMMAND", "COUNT")) == before
    with pytest.raises(ConfigFault, match=re.escape(reason)):
        load_config(cmdline.parse(["--loadmodule", name]).lines)


def test_an_entry_point_is_loaded_only_on_request(greet: str, monkeypatch: pytest.MonkeyPatch) -> None:
    info = Path(greet).with_name("greet-1.0.dist-info")
    info.mkdir()
    (info / "entry_points.txt").write_text("[shardkv.modules]\ngreeter = greet:module\n")
    monkeypatch.syspath_prepend(info.parent)
    assert EngineClient().raw("GREET").startswith(b"-ERR unknown command")
    assert EngineClient(config=load_config(cmdline.parse(["--loadmodule", "greeter"]).lines))("GREET") == 1


@pytest.mark.parametrize("line", ["--sample-step 4 --loadmodule {}", "--loadmodule {} sample-step 4"])
def test_options_are_set_at_start_and_by_config_set(line: str) -> None:
    kv = EngineClient(config=load_config(cmdline.parse(line.format("tests.modules.sample").split()).lines))
    assert kv("SAMPLE.STEP") == 4
    kv("CONFIG", "SET", "sample-step", 5)
    assert kv("SAMPLE.STEP") == 5


def test_loadex_sets_all_options_or_loads_nothing() -> None:
    kv = EngineClient(config=load_config(cmdline.parse(["--enable-module-command", "yes"]).lines))
    load = ("MODULE", "LOADEX", "tests.modules.sample", "CONFIG")
    assert b"has no option 'port'" in kv.raw(*load, "port", 1)
    assert b"'sample-step' is invalid" in kv.raw(*load, "sample-step", 11)
    assert kv(*load, "sample-step", 7) == "OK"
    assert kv("CONFIG", "GET", "sample-*") == ["sample-step", "7"]


def test_rules_of_users_apply_to_modules_that_are_loaded_later(kv: EngineClient, greet: str) -> None:
    kv("ACL", "SETUSER", "reader", "+@read")
    kv("ACL", "SETUSER", "writer", "+@all", "-@read")
    kv("MODULE", "LOAD", greet)
    assert kv("ACL", "DRYRUN", "reader", "GREET") == "OK"
    assert "no permissions" in kv("ACL", "DRYRUN", "writer", "GREET")
    kv("ACL", "SETUSER", "writer", "+greet")
    with refused("ERR Error unloading module: a user has the ACL rule '+greet', which needs the module"):
        kv("MODULE", "UNLOAD", "greet")
    assert kv("GREET") == 1


def test_a_module_with_types_stays_loaded(kv: EngineClient) -> None:
    with refused("ERR Error unloading module: the module exports one or more module-side data types, can't unload"):
        kv("MODULE", "UNLOAD", "sample")
