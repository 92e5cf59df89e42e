"""Compiles the data plane: as a build hook when a wheel is built or the checkout is installed, or as a program.

Where there is no C compiler (or no header of Python's) the wheel is pure: everything works, more slowly.
``SHARDKV_PURE=1`` asks for that, ``SHARDKV_COMPILED=1`` fails instead. On Windows it is always pure, because the C
code is written for gcc and clang. If there is a compiler, a module that does not compile makes the build fail.

``python hatch_build.py`` compiles the modules whose sources have changed, and shows its progress.
"""

import argparse
import gc
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor, as_completed
from importlib import import_module
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path
from typing import Any, Final, NamedTuple

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

#: Folders of the sources, and the packages that they hold.
SOURCES: Final = {"shardkv": "shardkv", "nodes/shardkv_node": "shardkv_node", "cli/shardkv_cli": "shardkv_cli"}
#: The modules of this folder need epoll. On other systems Python reads the sockets and feeds the fast path.
LINUX_ONLY: Final = Path("nodes/shardkv_node/clients")
#: Folders of headers in C.
HEADERS: Final = ["shardkv/engine/fast_path", "shardkv/keyspace", "shardkv/values"]
#: Generated C, compiled modules, and for each module a digest of what it was made from.
OUTPUT: Final = Path("build/extensions")

#: Cython's directives for all modules; the first line of a source may override them.
DIRECTIVES: Final = {
    "language_level": 3,
    "annotation_typing": False,
    "boundscheck": False,
    "wraparound": False,
    "initializedcheck": False,
    "cdivision": True,
    # Introspectable functions and pickling would add a third to the machine code, and to the time to compile it.
    "binding": False,
    "auto_pickle": False,
}
#: Products and sums are rounded one by one, as Python does it: results are the same to the last bit.
#: A plain char is signed on x86-64, where the code is tested, and would be unsigned on Linux for arm64.
#: Warnings about generated C would hide the progress.
FLAGS: Final = ["-ffp-contract=off", "-fsigned-char", "-pipe", "-w"]
#: These modules spend their time in Python's runtime, so -O1 is as fast for them, and compiles a quarter sooner.
LIGHTLY_OPTIMIZED: Final = (
    *(
        f"shardkv.engine.fast_path.handlers.{name}"
        for name in ("forwarding", "geo", "objects", "pubsub", "scans", "scripts", "server", "streams.")
    ),
    *(f"shardkv.types.search.{name}.kernels" for name in ("aggregate", "results", "tables")),
    "shardkv.keyspace.table.lookups",
    "shardkv.resp.info_kernels",
    "shardkv.types.timeseries.shortcut_kernels",
)

SANITIZER_DIRECTIVES: Final = {"boundscheck": True, "initializedcheck": True}
#: ASan does not see the use of an uninitialized variable, so those are filled with a pattern that is no valid address.
SANITIZER_FLAGS: Final = [
    "-O0",
    "-g1",
    "-fsanitize=address,undefined",
    "-fno-sanitize-recover=all",
    "-ftrivial-auto-var-init=pattern",
    "-UNDEBUG",  # Python's macros then check the types of their arguments
    "-includetests/sanitizers/checked_casts.h",
]

#: Processes that compile side by side.
JOBS: Final = min(8, os.process_cpu_count() or 1)


class BuildError(Exception):
    """A module could not be compiled."""


class Module(NamedTuple):
    """One extension module. Its paths are relative to the project's root."""

    name: str
    source: Path
    sanitized: bool

    @property
    def directives(self) -> dict[str, Any]:
        return DIRECTIVES | (SANITIZER_DIRECTIVES if self.sanitized else {})

    @property
    def flags(self) -> list[str]:
        if self.sanitized:
            return FLAGS + SANITIZER_FLAGS
        # Debug information would only make the build slower and the modules larger.
        return [*FLAGS, "-O1" if self.name.startswith(LIGHTLY_OPTIMIZED) else "-O2", "-g0"]

    @property
    def installed(self) -> Path:
        """Where Python imports it from in a checkout."""
        return self.source.with_suffix(EXTENSION_SUFFIXES[0])

    @property
    def in_wheel(self) -> Path:
        return Path(*self.name.split(".")).with_suffix(EXTENSION_SUFFIXES[0])

    @property
    def generated(self) -> Path:
        return OUTPUT / self.source.with_suffix(".c")

    @property
    def built(self) -> Path:
        return OUTPUT / self.in_wheel

    @property
    def stamp(self) -> Path:
        return self.built.with_suffix(".digest")


def find_modules(*, sanitized: bool = False) -> list[Module]:
    """The modules for this platform, the largest first, so that all processes finish together."""
    modules = [
        Module(".".join((package, *source.relative_to(folder).with_suffix("").parts)), source, sanitized)
        for folder, package in SOURCES.items()
        for source in sorted(Path(folder).rglob("*.pyx"))
        if sys.platform == "linux" or not source.is_relative_to(LINUX_ONLY)
    ]
    return sorted(modules, key=lambda module: -module.source.stat().st_size)


def digests_of(modules: list[Module]) -> dict[Module, str]:
    """For each module, a hash of its sources and settings."""
    import Cython
    from Cython.Build.Dependencies import create_dependency_tree

    tree = create_dependency_tree(quiet=True)
    headers = 2 * sorted(path for folder in SOURCES for path in Path(folder).rglob("*.h"))
    compiler = [os.environ.get(name) for name in ("CC", "CFLAGS", "LDFLAGS", "ARCHFLAGS")]
    digests = {}
    for module in modules:
        settings = (
            Cython.__version__,
            sys.version,
            compiler,
            module.directives,
            module.flags,
        )
        contents = sorted(Path(path).read_bytes() for path in tree.all_dependencies(str(module.source)))
        for header in headers:  # twice, because a header may include another
            if any(f'"{header.name}"'.encode() in text for text in contents):
                contents.append(header.read_bytes())
        digests[module] = hashlib.sha256(b"\0".join([repr(settings).encode(), *contents])).hexdigest()
    return digests


def compile_module(module: Module) -> None:
    """Translate one module to C and compile it. Raises BuildError; the compilers print the details."""
    from Cython.Compiler.Main import CompilationOptions, compile_single, default_options

    gc.disable()  # collections would take a third of Cython's time
    if module.sanitized:
        import_module("tests.sanitizers.checked_casts")
    module.stamp.unlink(missing_ok=True)
    module.generated.parent.mkdir(parents=True, exist_ok=True)
    options = CompilationOptions(
        default_options, output_file=str(module.generated), include_path=["."], compiler_directives=module.directives
    )
    if compile_single(str(module.source), options, module.name).num_errors:
        raise BuildError(f"Cython could not translate {module.source}")
    gc.collect(0)
    try:
        compile_c(module.name, module.generated, OUTPUT, module.flags, [str(module.source.parent), *HEADERS])
    except BuildError as error:
        raise BuildError(f"{module.source} could not be compiled: {error}") from None


def compile_c(name: str, source: Path, output: Path, flags: list[str], headers: list[str]) -> None:
    """Compile and link one extension module, into the folder ``output``. Raises BuildError."""
    from setuptools import Distribution, Extension
    from setuptools.errors import BaseError, CCompilerError

    extension = Extension(name, [str(source)], include_dirs=headers, extra_compile_args=flags, extra_link_args=flags)
    command: Any = Distribution({"ext_modules": [extension]}).get_command_obj("build_ext")
    command.build_lib, command.build_temp, command.force = str(output), str(output / "objects"), True
    command.ensure_finalized()
    try:
        command.run()
    except (BaseError, CCompilerError) as error:
        raise BuildError(str(error)) from None


def has_compiler() -> bool:
    """Whether this machine can compile any extension module."""
    with tempfile.TemporaryDirectory() as folder:
        source = Path(folder, "empty.c")
        source.write_text("#include <Python.h>\nPyMODINIT_FUNC PyInit_empty(void) { return NULL; }\n")
        try:
            compile_c("empty", source, Path(folder), FLAGS, [])
        except BuildError:
            return False
    return True


def install(module: Module) -> None:
    """Put a module beside its source. The file is replaced, not overwritten, because a running node has it mapped."""
    if not module.installed.exists() or module.installed.read_bytes() != module.built.read_bytes():
        os.replace(shutil.copy(module.built, module.installed.with_suffix(".new")), module.installed)


def build(modules: list[Module]) -> None:
    """Bring the modules up to date. After a BuildError the installed ones are left as they were."""
    digests = digests_of(modules)
    outdated = [
        module
        for module, digest in digests.items()
        if not (module.built.exists() and module.stamp.exists() and module.stamp.read_text() == digest)
    ]
    with ProcessPoolExecutor(JOBS) as pool:
        jobs = {pool.submit(compile_module, module): module for module in outdated}
        try:
            for count, job in enumerate(as_completed(jobs), 1):
                job.result()
                jobs[job].stamp.write_text(digests[jobs[job]])
                print(f"[{count}/{len(jobs)}] {jobs[job].name}", flush=True)
        finally:
            pool.shutdown(cancel_futures=True)
    for module in modules:
        install(module)
    for folder in SOURCES:  # those whose source has moved would not fit the others
        for installed in Path(folder).rglob(f"*{EXTENSION_SUFFIXES[0]}"):
            if not installed.with_name(installed.name.partition(".")[0] + ".pyx").exists():
                installed.unlink()


class CompiledDataPlane(BuildHookInterface[Any]):
    """Adds the extension modules to the wheel, or leaves them beside their sources for an editable install."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """See BuildHookInterface."""
        is_pure = os.environ.get("SHARDKV_PURE", "") not in ("", "0")
        if self.target_name != "wheel" or is_pure or sys.platform == "win32":
            return
        os.chdir(self.root)
        # As a program, because other processes cannot import a build hook.
        subprocess.run([sys.executable, __file__], check=True)
        modules = [module for module in find_modules() if module.installed.exists()]
        if modules:
            build_data["pure_python"] = False
            build_data["infer_tag"] = True
        if version != "editable":
            build_data["force_include"] |= {str(module.installed): str(module.in_wheel) for module in modules}


def main() -> None:
    """Compile what has changed below the current directory."""
    parser = argparse.ArgumentParser(description="Compile the data plane of the checkout in this directory.")
    parser.add_argument("--sanitize", action="store_true", help="with ASan, UBSan, bounds checks and checked casts")
    arguments = parser.parse_args()
    modules = find_modules(sanitized=arguments.sanitize)
    try:
        build(modules)
    except BuildError as error:
        if arguments.sanitize or os.environ.get("SHARDKV_COMPILED") or has_compiler():
            sys.exit(f"ERROR: {error}")
        for module in modules:  # old ones may not fit the sources
            module.installed.unlink(missing_ok=True)
        print(
            f"WARNING: the data plane is not compiled, so shardkv is slower: {error} "
            "(a C compiler and Python's headers are needed; Debian packages: gcc python3-dev)",
            file=sys.stderr,
        )


if __name__ == "__main__":
    main()
