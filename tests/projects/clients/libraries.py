"""The libraries, and their installation into a folder: nothing is installed on the system.

Interpreters come from Debian with all their libraries and run under that release's loader, whatever the system has.
"""

import os
import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from importlib.metadata import version
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from tests.support.debian_packages import Apt, Failed, run

PROGRAMS: Final = Path(__file__).with_name("programs")
WAYS: Final = ("endpoint", "sentinel", "replica")
RELEASE: Final = "trixie"
#: Which lacks go-redis 9.
GO_REDIS_RELEASE: Final = "sid"


@dataclass(frozen=True)
class Program:
    """How to run the program for a library."""

    version: str
    command: list[str | Path]
    environment: dict[str, str] = field(default_factory=dict)
    ways: tuple[str, ...] = WAYS


def _debian(folder: Path, release: str, package: str, *others: str) -> tuple[Path, str]:
    """The root folder of packages with all that they depend on, and the version of the first."""
    folder.mkdir(exist_ok=True)
    root = folder / f"{package}-{release}"
    if not (root / "version").exists():
        shutil.rmtree(root, ignore_errors=True)
        with TemporaryDirectory(dir=folder) as place:
            archives = Apt(Path(place, release), Apt(Path(place, "system")).debian(release)).download(package, *others)
            for archive in archives:
                run("dpkg-deb", "--extract", str(archive), str(root))
        name = next(archive.name for archive in archives if archive.name.startswith(f"{package}_"))
        (root / "version").write_text(name.split("_")[1].rpartition("%3a")[2].rpartition("-")[0])
    return root, (root / "version").read_text()


def _loaded(root: Path, program: str) -> list[str | Path]:
    loader = next(root.glob("**/lib/*-linux-gnu/ld-linux*"))
    libraries = _search_path(root, "lib/*-linux-gnu", "usr/lib/*-linux-gnu")  # Before Debian 13 they lie in both.
    return [loader, "--library-path", libraries, next(root.glob(f"usr/bin/{program}"))]


def _search_path(root: Path, *patterns: str) -> str:
    return os.pathsep.join(str(path) for pattern in patterns for path in root.glob(pattern))


def go_redis(folder: Path) -> Program:
    go, _ = _debian(folder, RELEASE, "golang-go")
    root, found = _debian(folder, GO_REDIS_RELEASE, "golang-github-redis-go-redis-dev")
    places = {"GOPATH": root / "usr/share/gocode", "GOCACHE": folder / "go-cache", "GO111MODULE": "off"}
    module = root / "usr/share/gocode/src/github.com/redis/go-redis/v9"
    if not module.exists():
        module.symlink_to(".")  # a program outside a module finds it only under its full path
    settings = (f"{name}={value}" for name, value in places.items())
    compiler, built = next(go.glob("usr/lib/go-*/bin/go")), folder / "go_redis"
    run("env", *settings, "CGO_ENABLED=0", str(compiler), "build", "-o", str(built), str(PROGRAMS / "go_redis.go"))
    return Program(found, [built])


def php_with_redis(folder: Path, release: str, program: Path) -> Program:
    root, found = _debian(folder, release, "php-redis", "php-cli")
    modules = [f"-dextension={next(root.glob(f'usr/lib/php/*/{name}.so'))}" for name in ("igbinary", "redis")]
    return Program(found, [*_loaded(root, "php[0-9]*"), "-n", "-ddisplay_errors=stderr", *modules, program])


def predis(folder: Path) -> Program:
    root, found = _debian(folder, RELEASE, "php-predis", "php-cli")
    settings = "-n", f"-dinclude_path={root}/usr/share/php"
    return Program(found, [*_loaded(root, "php[0-9]*"), *settings, PROGRAMS / "predis.php"])


def ruby_with(folder: Path, release: str, package: str, program: Path) -> Program:
    root, found = _debian(folder, release, package, "ruby")
    libraries = "usr/share/rubygems-integration/*/gems/*/lib", "usr/lib/ruby/[0-9v]*", "usr/lib/*/ruby/[0-9]*"
    command = [*_loaded(root, "ruby[0-9]*"), "--disable-gems", program]
    return Program(found, command, {"RUBYLIB": _search_path(root, *libraries)})


def perl_redis(folder: Path) -> Program:
    root, found = _debian(folder, RELEASE, "libredis-perl")
    libraries = _search_path(root, "usr/share/perl5", "usr/share/perl/5*", "usr/lib/*/perl/5*", "usr/lib/*/perl-base")
    ways = ("endpoint", "sentinel")  # it does not discover replicas
    return Program(found, [*_loaded(root, "perl"), PROGRAMS / "perl_redis.pl"], {"PERL5LIB": libraries}, ways)


def from_npm(folder: Path, package: str, wanted: str, program: Path) -> Program:
    node = shutil.which("node")
    if node is None or not shutil.which("npm"):
        raise Failed("it needs Node.js and npm")
    root = folder / f"{package}-{wanted}"
    if not (root / "node_modules" / package).exists():
        run("npm", "install", "--silent", "--ignore-scripts", "--prefix", str(root), f"{package}@{wanted}")
    return Program(wanted, [node, program], {"NODE_PATH": str(root / "node_modules")})


LIBRARIES: Final[dict[str, Callable[[Path], Program]]] = {
    "redis-py": lambda folder: Program(version("redis"), [sys.executable, PROGRAMS / "redis_py.py"]),
    "node-redis": lambda folder: from_npm(folder, "redis", "6.4.0", PROGRAMS / "node_redis.js"),
    "ioredis": lambda folder: from_npm(folder, "ioredis", "6.2.0", PROGRAMS / "ioredis.js"),
    "go-redis": go_redis,
    "phpredis": lambda folder: php_with_redis(folder, RELEASE, PROGRAMS / "phpredis.php"),
    "predis": predis,
    "redis-rb": lambda folder: ruby_with(folder, RELEASE, "ruby-redis", PROGRAMS / "redis_rb.rb"),
    "perl-redis": perl_redis,
}
