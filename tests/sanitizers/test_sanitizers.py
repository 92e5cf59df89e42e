"""Runs other tests on a copy of the checkout that is compiled with ASan, UBSan and Cython's bounds checks."""

import os
import shutil
import sys
import tarfile
from importlib.metadata import version

import pytest

from tests.pythons.environments import PROPERTY_TESTS, run, run_nicely
from tests.repository.sources import ROOT, project_files

pytestmark = pytest.mark.extended

#: Kept between runs, so that only changed modules are compiled again.
TREE = ROOT / "build/sanitized"
LOAD_AND_FUZZING = ("wire/process/test_mixed_load.py", "properties/test_fuzzing.py")
COMMANDS = ("spec", "types/*/test_record*.py", "types/*/test_commands.py", "modules")

#: Reads beyond a heap block, in a function that ASan intercepts.
OVERFLOW = "import ctypes, shardkv.values.kernels; ctypes.string_at(id(b'x' * int('40')), 4000)"
#: Gives compiled code a tuple where it expects the list of a stream's nodes.
WRONG_TYPE = """
from tests.support.engine_client import EngineClient
EngineClient.uses_fast_path = True
client = EngineClient()
client("XADD", "x", "1-1", "a", 1)
client.db.get(b"x").nodes = ()
client("XADD", "x", "2-1", "a", 1)
"""
#: Overruns the stack of plain Lua.
LUA_OVERFLOW = """
from lupa.lua51 import LuaRuntime
LuaRuntime().execute(f"(function({', '.join(f'p{n}' for n in range(100))}, ...) return ... end)()")
"""


@pytest.fixture(scope="module")
def sanitized_tree():
    for folder in {path.parts[0] for path in project_files() if len(path.parts) > 1}:
        shutil.rmtree(TREE / folder, ignore_errors=True)
    for path in project_files():
        (TREE / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path, TREE / path)
    run_nicely(sys.executable, "hatch_build.py", "--sanitize", folder=TREE)
    return TREE


@pytest.fixture
def run_sanitized(sanitized_tree, tmp_path):
    """Runs Python there. A report of any process, such as a node or its child, fails the test."""
    variables = {
        # Python itself is not instrumented, so the runtime has to be loaded first. It intercepts C++'s exceptions.
        "LD_PRELOAD": " ".join(run("cc", f"-print-file-name={name}") for name in ("libasan.so", "libstdc++.so")),
        # Python does not free everything at its exit. Failed allocations are handled, and tested.
        "ASAN_OPTIONS": f"log_path={tmp_path}/report:detect_leaks=0:allocator_may_return_null=1:malloc_context_size=5",
        "UBSAN_OPTIONS": f"log_path={tmp_path}/report:print_stacktrace=1",
        "PYTHONMALLOC": "malloc",
        "PYTHONPATH": os.pathsep.join(str(sanitized_tree / folder) for folder in (".", "nodes", "cli")),
        "HYPOTHESIS_PROFILE": "ci",
    }

    def run_python(*words):
        try:
            run_nicely(sys.executable, *words, folder=sanitized_tree, **variables)
        finally:
            reports = [path.read_text() for path in tmp_path.glob("report.*")]
            errors = [report for report in reports if "ERROR" in report or "runtime error" in report]
            assert not errors, "\n".join(errors)

    return run_python


@pytest.fixture
def sanitized_lupa(sanitized_tree, tmp_path):
    """Puts a lupa into that copy which is built from its source distribution, with ASan and only Lua 5.1."""
    pip, release = (sys.executable, "-m", "pip", "-q"), version("lupa")
    options = ("--no-deps", "--no-build-isolation")
    run_nicely(
        *pip, "download", *options, "--no-binary=lupa", "-d", tmp_path, f"lupa=={release}", LUPA_NO_LUAJIT="true"
    )
    with tarfile.open(tmp_path / f"lupa-{release}.tar.gz") as archive:
        archive.extractall(tmp_path)
    source = tmp_path / f"lupa-{release}"
    for lua in (source / "third-party").glob("lua*"):
        if lua.name != "lua51":
            shutil.rmtree(lua)
    variables = {"CFLAGS": "-O1 -g -fsanitize=address", "LUPA_WITH_LUA_DLOPEN": "true"}
    run_nicely(*pip, "install", *options, "--target", tmp_path / "built", source, **variables)
    shutil.copytree(tmp_path / "built/lupa", sanitized_tree / "lupa", dirs_exist_ok=True)
    yield
    shutil.rmtree(sanitized_tree / "lupa")


def pytest_on(*patterns):
    paths = [sorted((TREE / "tests").glob(pattern)) for pattern in patterns]
    assert all(paths)
    return "-m", "pytest", "-q", "-p", "no:cacheprovider", *(path for found in paths for path in found)


def test_an_overflow_is_reported(run_sanitized):
    with pytest.raises(AssertionError, match="ERROR: AddressSanitizer"):
        run_sanitized("-c", OVERFLOW)


def test_a_cast_to_the_wrong_class_is_reported(run_sanitized):
    with pytest.raises(AssertionError, match=r"a tuple is used as a list|PyList_Check"):
        run_sanitized("-c", WRONG_TYPE)


def test_paths_fuzzing_and_mixed_load_give_no_report(run_sanitized):
    tests = ("properties/test_fast_path.py", "properties/test_fast_path_handlers.py", "properties/test_heap_kernels.py")
    run_sanitized(*pytest_on(*tests, *LOAD_AND_FUZZING), "-m", "not long")


@pytest.mark.long
def test_the_command_tests_give_no_report(run_sanitized):
    run_sanitized(*pytest_on(*COMMANDS), "-m", "not long and not extended", "-n", "2")


@pytest.mark.long
def test_the_properties_of_the_compiled_code_give_no_report(run_sanitized):
    run_sanitized(*pytest_on(*PROPERTY_TESTS), "-m", "not long", "-n", "2")


@pytest.mark.long
def test_long_fuzzing_and_mixed_load_give_no_report(run_sanitized):
    run_sanitized(*pytest_on(*LOAD_AND_FUZZING), "-m", "long", "-n", "2")


@pytest.mark.long
@pytest.mark.usefixtures("sanitized_lupa")
def test_generated_scripts_give_no_report_in_lua(run_sanitized):
    run_sanitized(*pytest_on("spec/test_script_guards.py", "properties/test_generated_scripts.py"), "-n", "2")
    with pytest.raises(AssertionError, match="ERROR: AddressSanitizer"):
        run_sanitized("-c", LUA_OVERFLOW)
