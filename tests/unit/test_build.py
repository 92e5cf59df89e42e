"""A build fails if a module does not compile. Only a machine without a compiler falls back to pure Python."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.repository.sources import ROOT


def build(folder, source, **environment):
    (folder / "shardkv").mkdir(exist_ok=True)
    (folder / "shardkv/__init__.py").touch()
    (folder / "shardkv/one.pyx").write_text(source)
    environment = {name: value for name, value in os.environ.items() if name != "SHARDKV_COMPILED"} | environment
    words = [sys.executable, ROOT / "hatch_build.py"]
    return subprocess.run(words, cwd=folder, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.extended
def test_a_syntax_error_is_named_and_leaves_the_compiled_modules_alone(tmp_path):
    assert build(tmp_path, "ONE = 1\n").returncode == 0
    failed = build(tmp_path, "ONE = 1\ndef broken(:\n")
    assert failed.returncode == 1
    assert "shardkv/one.pyx:2:" in failed.stderr
    assert "gcc" not in failed.stderr
    assert len(list(tmp_path.glob("shardkv/one.*.so"))) == 1


@pytest.mark.extended
def test_without_a_compiler_it_warns_and_succeeds(tmp_path):
    done = build(tmp_path, "ONE = 1\n", CC=str(tmp_path / "no-compiler"))
    assert done.returncode == 0
    assert "the data plane is not compiled" in done.stderr
    assert not list(tmp_path.glob("shardkv/*.so"))


@pytest.mark.extended
@pytest.mark.parametrize(("value", "is_pure"), [("0", False), ("1", True)])
def test_a_wheel_is_pure_only_if_that_is_asked_for(tmp_path, value, is_pure):
    (tmp_path / "shardkv").mkdir()
    (tmp_path / "shardkv/__init__.py").touch()
    (tmp_path / "shardkv/one.pyx").write_text("ONE = 1\n")
    shutil.copy(ROOT / "hatch_build.py", tmp_path)
    (tmp_path / "pyproject.toml").write_text('[project]\nname="shardkv"\nversion="1"\n[tool.hatch.build.hooks.custom]')
    words = [sys.executable, "-m", "hatchling", "build", "-t", "wheel"]
    subprocess.run(words, cwd=tmp_path, env=os.environ | {"SHARDKV_PURE": value}, check=True)
    [wheel] = tmp_path.glob("dist/*.whl")
    assert wheel.name.endswith("none-any.whl") == is_pure
