"""``check_module`` passes sound modules and finds each kind of fault."""

from collections.abc import Callable
from typing import Any

import pytest

from shardkv.module import Changes, Context, Module, ReplyError
from shardkv.testing import check_module
from tests.modules.sample import Pile
from tests.repository.sources import ROOT


@pytest.mark.parametrize(
    ("name", "requests"),
    [
        (ROOT / "examples/modules/rate_limiter.py", ["LIMIT.TAKE a 2 60"] * 3 + ["LIMIT.TAKE b 9 1 COST 3"]),
        (ROOT / "examples/modules/seen_filter.py", ["SEEN.ADD a x", "SEEN.ADD b x SIZE 90000", "SEEN.HAS a x"]),
        ("vectors", ["VADD v VALUES 2 1 2 a", "VADD v VALUES 2 2 1 b", "VSETATTR v a {}", "VSIM v ELE a", "VREM v b"]),
        ("tests.modules.sample", ["SAMPLE.INDEX a", ["SAMPLE.PUSH", "a", *range(1000, 1100)], "SAMPLE.NAMES"]),
    ],
)
def test_sound_modules_pass_the_checks(name: object, requests: list[Any]) -> None:
    check_module(str(name), requests)


def late_error(ctx: Context, key: bytes) -> None:
    ctx.store(key, 1)
    raise ReplyError("ERR too late")


class Forgetful(Pile, name="forgetful"):
    @classmethod
    def load(cls, source: Any, version: int) -> Any:
        return cls(super().load(source, version).items[1:])


class Boastful(Pile, name="boastful-"):
    def memory(self, samples: int | None = None) -> int:
        return 100_000


class Shallow(Pile, name="shallow--"):
    def copy(self) -> Any:
        return self


@pytest.mark.parametrize(
    ("fault", "finding"),
    [
        (late_error, "replied with an error, but changed"),
        (lambda ctx, key: key[0], "a Python error"),
        (lambda ctx, key: ctx.store(key, ctx.now), "a replica differs"),
        (lambda ctx, key: ctx.store(key, ctx.rng.randbytes(8)), "a replica differs"),
        (lambda ctx, key: ctx.store(key + b"2", 1), "in a hash slot that it does not name"),
        (lambda ctx, key: ctx.edit(key, Pile, Pile).items.append(b"x"), "without ctx.touch"),
        (lambda ctx, key: ctx.store(key, Forgetful([b"x"])), "a loaded snapshot differs"),
        (lambda ctx, key: ctx.store(key, Boastful()), "100000 bytes, but it holds"),
        (lambda ctx, key: ctx.store(key, Shallow()), "COPY of"),
    ],
)
def test_each_kind_of_fault_is_found(fault: Callable[[Context, bytes], Any], finding: str) -> None:
    module = Module("faulty")

    @module.command("FAULTY")
    def faulty(ctx: Context, key: Changes) -> Any:
        return fault(ctx, key)

    with pytest.raises(AssertionError, match=finding):
        check_module(module, ["FAULTY a", "FAULTY a"])
