"""Runs other tests on a copy of the checkout that is compiled with ASan, UBSan and Cython's bounds checks."""

import os
import shutil
import sys

import pytest

from tests.pythons.environments import PROPERTY_TESTS, run, run_nicely
from tests.repository.sources import ROOT, project_files

pytestmark = pytest.mark.extended

#: Kept between runs, so that only changed modules are compiled again.
TREE = ROOT / "build/sanitized"
LOAD_AND_FUZZING = ("wire/test_mixed_load.py", "properties/test_fuzzing.py")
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
