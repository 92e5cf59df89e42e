"""The public projects whose test suites ``make projects`` runs."""

from dataclasses import dataclass
from typing import Final


@dataclass(frozen=True, slots=True)
class Suite:
    """A source distribution, and how its tests of a single Redis server are run."""

    name: str
    version: str
    runs: tuple[str, ...]  #: arguments of pytest, for one process each
    needs: tuple[str, ...] = ()  #: packages for the tests

    @property
    def requirement(self) -> str:
        """For pip."""
        return f"{self.name}=={self.version}"


_ASYNCIO: Final = "-p asyncio --asyncio-mode=auto"
# Django reads its settings once, so each of them needs a process.
_DJANGO_REDIS: Final = tuple(
    f"tests -o addopts= -p xdist -p pytest_mock -k '{settings}'"
    for settings in ("not sqlite_", "sqlite_herd", "sqlite_json", "sqlite_sharding")
)

SUITES: Final = (
    Suite("huey", "3.5.5", ("huey/tests/test_storage.py huey/tests/test_helpers.py -k 'Redis or Semaphore'",)),
    Suite("walrus", "0.9.8", ("walrus/tests/__init__.py -o python_files=__init__.py",)),
    Suite("django-cacheops", "7.2", ("tests -p django",), ("pytest-django", "before_after", "mock", "jinja2", "dill")),
    Suite(
        "channels_redis",
        "4.3.0",
        # Two tests are marked as expected failures but usually pass. As ordinary ones they get a second try.
        (f"tests {_ASYNCIO} --runxfail -k 'not sentinel'",),
        ("pytest-asyncio", "async-timeout", "cryptography"),
    ),
    Suite("pottery", "3.0.1", (f"tests {_ASYNCIO} -p pottery_fixtures",), ("pytest-asyncio",)),
    Suite("dogpile.cache", "1.5.0", ("tests/cache/test_redis_backend.py",)),
    Suite("django-redis", "7.0.0", _DJANGO_REDIS, ("pytest-mock", "pytest-xdist", "msgpack")),
    Suite("rq", "3.1.0", ("tests -p rq_fixtures",), ("psutil",)),
)
