"""A node and its installation: replaced while it runs, without docstrings, without the compiled data plane."""

import shutil
import subprocess
import sys
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

import pytest
from shardkv_node.process.pinned_files import PINNED

from tests.released.content import WRITES
from tests.released.module_content import MODULE_READS, MODULE_WRITES
from tests.repository.sources import ROOT, project_files
from tests.support.ports import free_port
from tests.support.processes import Node

pytestmark = [pytest.mark.wire, pytest.mark.unforked]

SOURCES = {ROOT / path for path in project_files() if path.suffix == ".pyx"}
IMPORT_ALL = """
import importlib, pathlib, shutil, sys
import shardkv_node.app
from shardkv_node.process.pinned_files import PINNED, pin_installation
pin_installation()
site = pathlib.Path(sys.argv[1])
files = [path.relative_to(site) for path in site.glob("shardkv*/**/*") if path.suffix in (".py", ".so")]
shutil.rmtree(site)
for file in files:
    importlib.import_module(".".join([*file.parts[:-1], file.name.split(".")[0]]).removesuffix(".__init__"))
for name in PINNED:
    if importlib.util.find_spec(name):
        assert "site-packages" not in importlib.import_module(name).__file__, name
print(len(files))
"""


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A copy of the installation, which new processes use."""
    site = tmp_path / "site"
    for spec in filter(None, map(find_spec, PINNED)):
        assert spec.origin is not None
        if spec.submodule_search_locations:
            shutil.copytree(Path(spec.origin).parent, site / spec.name)
        else:
            shutil.copy(spec.origin, site)
    monkeypatch.setenv("PYTHONPATH", str(site))
    return site


def test_a_node_goes_on_as_it_was_when_its_files_are_replaced(site: Path, start_node: Callable[..., Node]) -> None:
    node, port = start_node(), free_port()
    for path in [path for path in site.rglob("*") if path.is_file()]:
        path.unlink()
        path.write_text("another version")
    with node.client() as client:
        client.must("SET", "k", "v")
        assert client("EVAL", "return cjson.encode({redis.call('get', 'k')})", 0) == b'["v"]'
        client.must("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 1 end)")
        client.must("CONFIG", "SET", "metrics-port", port)
        client.must("SAVE")
    for target, expected in (("metrics", b"\nredis_rdb_saves_total "), ("", b"<script>")):
        with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{port}/{target}") as answer:
            body = answer.read()
        assert expected in body
        assert b"another version" not in body


def test_every_module_can_be_imported_after_the_installation_is_gone(site: Path) -> None:
    words = [sys.executable, "-c", IMPORT_ALL, str(site)]
    done = subprocess.run(words, cwd=site.parent, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert int(done.stdout) > 300


def test_the_log_warns_of_a_data_plane_that_is_not_compiled(site: Path, start_node: Callable[..., Node]) -> None:
    for path in site.glob("shardkv*/**/*.so"):
        path.unlink()
    assert "WARNING The data plane is not compiled" in start_node(loglevel="warning").log


@pytest.mark.parametrize("name", ["shardkv-node", "shardkv-admin"])
def test_an_extension_that_cannot_be_loaded_stops_the_start_with_its_name(site: Path, name: str) -> None:
    [extension] = site.glob("shardkv/values/order.*.so")
    extension.write_text("not a library")
    arguments = {"shardkv-node": ["--port", str(free_port())], "shardkv-admin": ["check-rdb", "dump.rdb"]}
    words = [Path(sys.executable).with_name(name), *arguments[name]]
    done = subprocess.run(words, cwd=site, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    [line] = done.stderr.splitlines()
    assert line.startswith(f"{name}: the compiled module shardkv.values.order cannot be loaded: ")


def test_a_pure_node_loads_no_extension(start_node: Callable[..., Node], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHARDKV_PURE", "1")
    node = start_node()
    with node.client() as client:
        for words in (*WRITES, *MODULE_WRITES, ("EVAL", "return redis.call('get', 'text')", 0), ("SAVE",)):
            client.must(*words)
        assert {words: client(*words) for words, _ in MODULE_READS} == dict(MODULE_READS)
        assert b"shardkv_data_plane:pure" in client.must("INFO", "server")
    mappings = [line.split() for line in Path(f"/proc/{node.pid}/maps").read_text().splitlines()]
    executable = [Path(mapping[-1]) for mapping in mappings if "x" in mapping[1]]
    assert any("lupa" in path.parts for path in executable)
    assert [path for path in executable if path.with_name(f"{path.name.split('.')[0]}.pyx") in SOURCES] == []
    assert "WARNING" not in node.log


def test_commands_are_described_where_python_drops_docstrings(
    start_node: Callable[..., Node], monkeypatch: pytest.MonkeyPatch
) -> None:
    usual = start_node(enable_debug_command="yes")
    monkeypatch.setenv("PYTHONOPTIMIZE", "2")
    with usual.client() as one, start_node(enable_debug_command="yes").client() as other:
        for words in (("COMMAND", "DOCS"), ("DEBUG", "HELP")):
            assert other.must(*words) == one.must(*words)
