"""A Python for musl, which neither Debian nor conda-forge has: Debian's source, compiled without optimization.

It lacks ``ssl`` and ``ctypes``, which trio imports, so it runs an engine in process but no node.
"""

import re
import tempfile
from pathlib import Path
from typing import Final

from tests.support.debian_packages import Apt, run

from .downloads import debian, once, requirements, wheels

PYTHON: Final = "3.14"
#: The first release of Debian that has this Python.
_PYTHON_RELEASE: Final = "forky"
_TRIPLE: Final = "x86_64-linux-musl"
#: Wheels have relocations that musl understands from 1.2.4 on.
_MUSL_RELEASE: Final = "trixie"
#: Large modules of the standard library that nothing here imports.
_OMITTED: Final = (
    "_decimal _multibytecodec _codecs_cn _codecs_hk _codecs_iso2022 _codecs_jp _codecs_kr _codecs_tw "
    "pyexpat _elementtree _remote_debugging"
)


def compiler() -> list[str]:
    """The system's gcc, with musl's headers and library."""
    root = debian("musl", "musl", "musl-dev", release=_MUSL_RELEASE)
    zlib = debian("zlib", "zlib1g-dev")
    libraries = root / "usr/lib" / _TRIPLE
    if not (specs := root / "specs").exists():
        for link, target in (
            (root / "lib", root / "usr/lib"),
            (libraries / "libz.a", zlib / "usr/lib/x86_64-linux-gnu/libz.a"),
            *((root / "usr/include" / _TRIPLE / name, zlib / "usr/include" / name) for name in ("zlib.h", "zconf.h")),
        ):
            link.symlink_to(target)
        specs.write_text(re.sub(r"(?<=[ :L])/(?=usr/|lib/)", f"{root}/", (libraries / "musl-gcc.specs").read_text()))
    return ["gcc", f"-specs={specs}"]


def python() -> Path:
    """The folder in which Python was built; it runs from there."""
    return once(f"musl-python-{PYTHON}", _build)


def packages() -> Path:
    """The dependencies."""
    tags = ["musllinux_1_1_x86_64", "musllinux_1_2_x86_64"]
    return wheels("musl-site", PYTHON, tags, requirements(python_version=PYTHON))


def _build(folder: Path) -> None:
    with tempfile.TemporaryDirectory(dir=folder) as place:
        sources = Apt(Path(place, "system")).debian(_PYTHON_RELEASE, "deb-src")
        archive = Apt(Path(place, "sources"), sources).download_source(f"python{PYTHON}")
        run("tar", "--extract", "--strip-components=1", f"--file={archive}", cwd=folder)
    # gcc names glibc's triple whatever its specs say.
    run("sed", "--in-place", f"s/$CC --print-multiarch/echo {_TRIPLE}/", "configure", cwd=folder)
    settings = [f"CC={' '.join(compiler())}", "OPT=-O0 -DNDEBUG -fwrapv", "PKG_CONFIG=false", "MODULE_BUILDTYPE=static"]
    run("nice", "./configure", "--disable-test-modules", "--without-ensurepip", *settings, cwd=folder)
    # configure rejects Debian's zlib for a part that needs glibc, and that Python does not use.
    (folder / "Modules/Setup.local").write_text(f"zlib zlibmodule.c -lz\n*disabled*\n{_OMITTED}\n")
    run("nice", "make", "-s", "Makefile", cwd=folder)
    run("nice", "make", "-s", "-j2", "python", "pybuilddir.txt", cwd=folder)
