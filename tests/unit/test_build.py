"""A build fails if a module does not compile. Only a machine without a compiler falls back to pure Python."""

from __future__ import annotations

import os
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
