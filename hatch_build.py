"""Compiles the data plane when a wheel is built or the checkout is installed.

Where there is no C compiler (or no header of Python's) the wheel is pure: everything works, more slowly.
``SHARDKV_PURE=1`` asks for that, ``SHARDKV_COMPILED=1`` fails instead.
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

#: Folders of the sources, and the packages that they hold.
SOURCES = {"shardkv": "shardkv", "nodes/shardkv_node": "shardkv_node"}
#: The modules of this folder need epoll. On other systems Python reads the sockets and feeds the lane.
LINUX_ONLY = Path("nodes/shardkv_node/clients")
#: Folders of headers in C.
HEADERS = ["shardkv/engine/lane", "shardkv/keyspace"]
#: Products and sums are rounded one by one, as Python does it: results are the same to the last bit.
#: Debug information would only make the build slower and the modules larger.
#: A plain char is signed on x86-64, where the code is tested, and would be unsigned on Linux for arm64.
FLAGS = ["-O2", "-g0", "-ffp-contract=off", "-fsigned-char"]
#: Processes that compile side by side.
JOBS = min(8, len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1)


def show_to_user(text: str) -> None:
    """Write to the installer's standard error, or else the terminal: pip hides the output of a build that succeeds."""
    for place in (Path(f"/proc/{os.getppid()}/fd/2"), Path("/dev/tty")):
        with suppress(OSError):
            if place.is_fifo() or place.is_char_device():  # in a file, the installer would write over it
                with open(os.open(place, os.O_WRONLY | os.O_NONBLOCK | os.O_NOCTTY), "w") as stream:
                    stream.write(f"\nWARNING: {text}\n")
                return


class CompiledDataPlane(BuildHookInterface[Any]):
    """Adds the extension modules to the wheel, or leaves them beside their sources for an editable install."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """See BuildHookInterface."""
        if self.target_name != "wheel" or os.environ.get("SHARDKV_PURE"):
            return
        try:
            made = self._compile()
        except (Exception, SystemExit) as error:  # setuptools leaves with SystemExit
            self._forget()
            if os.environ.get("SHARDKV_COMPILED"):
                raise
            warning = (
                f"shardkv is installed without its compiled data plane, and slower for it: {error} "
                "(a C compiler and Python's headers are needed; Debian packages: gcc python3-dev)"
            )
            self.app.display_warning(warning)
            show_to_user(warning)
            return
        build_data["pure_python"] = False
        build_data["infer_tag"] = True
        if version != "editable":
            for path, target in made.items():
                build_data["force_include"][str(path)] = target

    def _forget(self) -> None:
        """Remove what was compiled beside the sources before: it may not fit them any more."""
        for folder in SOURCES:
            for source in (Path(self.root) / folder).rglob("*.pyx"):
                for suffix in EXTENSION_SUFFIXES:
                    source.with_suffix(suffix).unlink(missing_ok=True)

    def _compile(self) -> dict[Path, str]:
        """Each extension module that was made, with its place in the wheel."""
        from Cython.Build import cythonize  # only a build that compiles needs them
        from setuptools import Distribution, Extension

        root = Path(self.root)
        os.chdir(root)
        modules: dict[str, str] = {}
        for folder, package in SOURCES.items():
            for source in sorted(Path(folder).rglob("*.pyx")):
                if sys.platform != "linux" and source.is_relative_to(LINUX_ONLY):
                    continue
                within = source.relative_to(folder).with_suffix("")
                modules[".".join((package, *within.parts))] = str(source)
        extensions = cythonize(
            [
                Extension(name, [source], include_dirs=HEADERS, extra_compile_args=FLAGS)
                for name, source in modules.items()
            ],
            build_dir="build/c",
            include_path=["."],
            quiet=True,
            nthreads=JOBS if JOBS > 1 else 0,
        )
        packages = {package: folder for folder, package in SOURCES.items()}
        distribution = Distribution(
            {"name": "shardkv", "ext_modules": extensions, "packages": [], "py_modules": [], "package_dir": packages}
        )
        command: Any = distribution.get_command_obj("build_ext")
        command.inplace = True
        command.parallel = JOBS
        command.build_temp = "build"
        command.ensure_finalized()
        command.run()
        made: dict[Path, str] = {}
        for name, source in modules.items():
            built = command.get_ext_filename(name.rpartition(".")[2])
            made[root / Path(source).parent / built] = str(Path(*name.split(".")[:-1]) / built)
        return made
