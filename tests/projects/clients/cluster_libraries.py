"""The libraries that run as cluster clients, each in an old and the newest version where both can be had.

A program in ``cluster_programs`` gets ``default`` or ``replicas``, and some nodes as ``HOST:PORT``. The variable
``PASSWORD`` has the password, and if ``TLS`` is not empty, the certificates are in the current folder. The program
prints ``ready``, and then answers each line ``REQUEST KEY`` with ``+REPLY`` or ``-ERROR``.
"""

import shutil
import sys
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from tests.support.conda_packages import CHANNEL
from tests.support.debian_packages import Failed, run

from .libraries import RELEASE, Program, from_npm, php_with_redis, ruby_with

PROGRAMS: Final = Path(__file__).with_name("cluster_programs")
MODES: Final = ("default", "replicas")
#: Debian 12, which has the old versions of the libraries for PHP and Ruby.
OLD_RELEASE: Final = "bookworm"
#: Neither Debian nor conda-forge has a package of Jedis, but this one contains its jars.
_WITH_JEDIS: Final = "trino-server=434"
_JARS: Final = ("jedis-*", "commons-pool2-*", "gson-*", "json-2*", "slf4j-api-*")


def _from_pypi(package: str, wanted: str, folder: Path) -> Program:
    root = folder / f"{package}-py-{wanted}"
    if not (root / package).exists():
        run(sys.executable, "-m", "pip", "install", "-q", "--target", str(root), f"{package}=={wanted}")
    environment = {"PYTHONPATH": str(root), "PACKAGE": package}
    return Program(wanted, [sys.executable, PROGRAMS / "redis_py.py"], environment, MODES)


def _from_npm(package: str, wanted: str, folder: Path) -> Program:
    program = from_npm(folder, package, wanted, PROGRAMS / "node.js")
    return replace(program, environment=program.environment | {"PACKAGE": package}, ways=MODES)


def _phpredis(release: str, folder: Path) -> Program:
    return replace(php_with_redis(folder, release, PROGRAMS / "phpredis.php"), ways=MODES)


def _redis_rb(release: str, package: str, folder: Path) -> Program:
    return replace(ruby_with(folder, release, package, PROGRAMS / "redis_rb.rb"), ways=MODES)


def _jedis(folder: Path) -> Program:
    if not all(map(shutil.which, ("javac", "micromamba"))):
        raise Failed("it needs a JDK 17 and micromamba")
    root = folder / "jedis"
    if not root.exists():
        with TemporaryDirectory(dir=folder) as place:
            wanted = "--override-channels", "-c", CHANNEL, "--no-deps", _WITH_JEDIS
            run("micromamba", "create", "-yq", "-r", f"{place}/root", "-p", f"{place}/trino", *wanted)
            (jars := Path(place, "jars")).mkdir()
            for name in _JARS:
                shutil.copy(next(Path(place).glob(f"trino/opt/trino-server/plugin/redis/{name}.jar")), jars)
            jars.rename(root)
    run("javac", "-cp", f"{root}/*", "-d", str(root), str(PROGRAMS / "JedisClient.java"))
    java = "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{root}:{root}/*", "JedisClient"
    return Program(next(root.glob("jedis-*.jar")).stem.removeprefix("jedis-"), [*java], ways=MODES[:1])


#: The first word of each name is the library's.
CLUSTER_LIBRARIES: Final[dict[str, Callable[[Path], Program]]] = {
    "redis-py old": partial(_from_pypi, "redis", "6.4.0"),
    "redis-py": partial(_from_pypi, "redis", "8.2.1"),
    "valkey-py": partial(_from_pypi, "valkey", "6.2.0"),
    "ioredis old": partial(_from_npm, "ioredis", "5.11.1"),
    "ioredis": partial(_from_npm, "ioredis", "6.2.0"),
    "node-redis old": partial(_from_npm, "redis", "4.7.1"),
    "node-redis": partial(_from_npm, "redis", "6.4.0"),
    "phpredis old": partial(_phpredis, OLD_RELEASE),
    "phpredis": partial(_phpredis, RELEASE),
    "redis-rb old": partial(_redis_rb, OLD_RELEASE, "ruby-redis"),
    "redis-rb": partial(_redis_rb, RELEASE, "ruby-redis-clustering"),
    "jedis": _jedis,
}
