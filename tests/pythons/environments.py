"""Other Pythons, from conda-forge, and how to run the property tests of the compiled code on them."""

import os
import platform
import subprocess
import sys
import sysconfig
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

import pytest

from hatch_build import FLAGS, HEADERS
from tests.repository.sources import ROOT
from tests.support import conda_packages
from tests.support.debian_packages import Failed

#: All other tests run on this one.
CURRENT: Final = f"3.{sys.version_info.minor}{'t' if sysconfig.get_config_var('Py_GIL_DISABLED') else ''}"
VERSIONS: Final = ("3.14", "3.14t", "3.15")
#: The tests that compare compiled code with its plain Python.
PROPERTY_TESTS: Final = (
    "properties/test_fast_path*.py",
    "properties/test_inside.py",
    "properties/test_compiled_lua_libraries.py",
    "properties/test_order.py",
    "properties/test_rdb_twins.py",
    "**/test_*kernels.py",
    "types/*/test_twins.py",
)
#: Errors from gcc 14 on.
STRICT: Final = (
    "-Werror=implicit-function-declaration",
    "-Werror=incompatible-pointer-types",
    "-Werror=int-conversion",
)


def run(*words: str | Path, folder: Path = ROOT, **variables: str) -> str:
    done = subprocess.run(words, cwd=folder, env=os.environ | variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{done.stdout[-5000:]}\n{done.stderr[-5000:]}"
    return done.stdout.strip()


def run_nicely(*words: str | Path, folder: Path = ROOT, **variables: str) -> None:
    """Run a long computation at a low priority, so that it does not delay the servers of other tests."""
    run("nice", "-n", "10", *words, folder=folder, **variables)


def interpreter(version: str) -> Path:
    package = f"python-freethreading={version[:-1]}" if version.endswith("t") else f"python={version}"
    try:
        python = conda_packages.install(package) / "bin/python"
    except Failed as reason:
        if platform.machine() == "x86_64":
            raise
        pytest.skip(f"{package} is not available: {reason}")
    assert run(python, "-c", "import sys; print(f'3.{sys.version_info.minor}{sys.abiflags}')") == version
    return python


def compile_data_plane(tree: Path, *compiler: str) -> None:
    """Put the extension modules into a copy of the checkout. The compiler's words name Python's headers."""

    def compile_module(source: Path) -> None:
        generated = ROOT / "build/extensions" / source.with_suffix(".c")
        assert generated.exists(), f"{generated} is missing: 'make setup' generates it"
        words = [*FLAGS, *(f"-I{folder}" for folder in (source.parent, *HEADERS))]
        words += ["-O0", "-fwrapv", "-DNDEBUG", "-shared", "-fPIC", *STRICT]
        run_nicely(*compiler, *words, generated, "-o", tree / source.with_suffix(".so"))

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        list(pool.map(compile_module, [path.relative_to(tree) for path in tree.rglob("*.pyx")]))


def pip_install(python: Path, *wanted: str | Path) -> None:
    """Install packages, and what the property tests need."""
    pip = (sys.executable, "-m", "pip", "--python", python, "install", "-q", "--prefer-binary", "--no-compile")
    run_nicely(*pip, *wanted, "pytest", "hypothesis", "redis", CFLAGS="-O0 -g0", CXXFLAGS="-O0 -g0")


def check_properties(python: Path, tree: Path) -> None:
    tests = sorted({path for pattern in PROPERTY_TESTS for path in (tree / "tests").glob(pattern)})
    # The compiled modules need the GIL. Without the variable a free-threaded Python enables it with a warning.
    pytest_ = (python, "-m", "pytest", "-q", "-m", "not long")
    run_nicely(*pytest_, *tests, folder=tree, PYTHON_GIL="1", HYPOTHESIS_PROFILE="ci")
