"""A module that uses each part of the interface, and makes the mistakes that authors make."""

import sys
import time
from collections.abc import Iterable, Iterator
from typing import Annotated, Any, Literal, Self

from shardkv.module import (
    OK,
    Between,
    Changes,
    Context,
    Flags,
    Integer,
    Keyspace,
    Module,
    Option,
    Reader,
    Reads,
    ReplyError,
    Service,
    Simple,
    Steps,
    Table,
    Value,
    Writer,
)


class Options(Table):
    sample_step = Option(Integer(1, 10), 1, "What SAMPLE.STEP replies.")


module = Module("sample", version="1.2.3", options=Options)


class Pile(Value, name="samp-pile", version=2):
    def __init__(self, items: Iterable[Any] = ()) -> None:
        self.items = list(items)

    def save(self, out: Writer) -> None:
        out.number(len(self.items))
        for item in self.items:
            out.text(item)

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        return cls(source.text() for _ in range(source.number()))


@module.command("SAMPLE.PUSH")
def push(
    ctx: Context, key: Changes, *items: bytes, then: Literal["CRASH", "REFUSE", "EXIT", "SPOIL"] | None = None
) -> int:
    """Appends items, and fails on request."""
    pile = ctx.edit(key, Pile, Pile)
    pile.items += items
    if then == "SPOIL":
        pile.items.append(None)
    if then in ("CRASH", "SPOIL"):
        raise KeyError("halfway")
    if then == "EXIT":
        sys.exit(3)
    ctx.touch(key, "sample.push")
    if then == "REFUSE":
        raise ReplyError("ERR too late")
    return len(pile.items)


@module.command("SAMPLE.MIRROR")
def mirror(ctx: Context, key: Changes, unnamed: bytes, item: bytes) -> Simple:
    """Appends an item to two piles, and reports only the first."""
    for name in (key, unnamed):
        ctx.edit(name, Pile, Pile).items.append(item)
    ctx.touch(key, "sample.push")
    return OK


@module.command("SAMPLE.ITEMS", complexity="O(N)")
def items(ctx: Context, *keys: Reads) -> list[bytes]:
    """Returns the items of piles."""
    return [item for key in keys for item in (ctx.read(key, Pile) or Pile()).items]


@module.command("SAMPLE.ECHO")
def echo(
    ctx: Context,
    name: str,
    side: Literal["left", "right"],
    share: float = 0.5,
    *,
    max_count: Annotated[int, Between(1, 9)] | None = None,
    loud: bool = False,
) -> dict[str, Any]:
    return {"name": name, "side": {side}, "share": share, "count": max_count, "loud": loud}


@module.command("SAMPLE.STEP")
def step(ctx: Context) -> int:
    return ctx.options(Options).sample_step


@module.command("SAMPLE.MISTAKE")
def mistake(ctx: Context, key: Changes, which: str) -> Any:
    wrong: Any = ctx
    match which:
        case "reply":
            ctx.store(key, b"stored")
            return [object()]
        case "value":
            ctx.store(key, "text")
        case "expiry":
            ctx.store(key, 1)
            wrong.expire_at(key, 1.5)
        case "replicate":
            ctx.store(key, 1)
            wrong.replicate("SET", key, 1)
        case "untouched":
            ctx.store(key, 1)
        case "callback":
            return ctx.block([key], ctx.now + 1, lambda ctx: None, lambda: None)
        case "timeout":
            return ctx.block([key], ctx.now + 1, lambda ctx: None, [object()])
        case "bare":
            return wrong.block(key, ctx.now + 1, lambda ctx: None, None)
        case "deadline":
            return wrong.block([key], "soon", lambda ctx: None, None)
        case "unreturned":
            ctx.block([key], ctx.now + 1, lambda ctx: None, None)
        case "attempt":
            return ctx.block([], None, lambda ctx: wrong.missing, None, again=ctx.now + 1)
        case "mixed":
            ctx.call([b"INCR", key + b":calls"])
            ctx.store(key, 1)
            ctx.touch(key, "sample.set")
    return OK


@module.command("SAMPLE.SNEAK")
def sneak(ctx: Context, key: Reads, *words: bytes) -> Any:
    return ctx.delete(key) if words == (b"directly",) else ctx.call(words)


@module.command("SAMPLE.SLOWSET")
def slow_set(ctx: Context, key: Changes, slices: int) -> Any:
    def steps() -> Steps:
        for _ in range(slices):
            ctx.world.sleep(0.01)
            yield None
        ctx.store(key, 6 // (slices - 1))
        ctx.touch(key, "sample.set")

    return ctx.run_steps(steps())


@module.command("SAMPLE.SLOWWAIT")
def slow_wait(ctx: Context, key: Reads) -> Any:
    def steps() -> Steps:
        ctx.world.sleep(0.01)
        yield None
        return ctx.block([key], None, lambda ctx: b"woken", b"cannot wait")

    return ctx.run_steps(steps())


@module.command("SAMPLE.STALL")
def stall(ctx: Context, seconds: float) -> None:
    time.sleep(seconds)


class Names(Service, name="samp-name"):
    """The keys of database 0 that have a prefix."""

    def __init__(self, keyspace: Keyspace) -> None:
        super().__init__(keyspace)
        self.prefix = b""
        self.keys: set[bytes] = set()

    def changed(self, db: int, keys: Iterable[bytes]) -> None:
        for key in keys if db == 0 else ():
            (self.keys.discard if self.keyspace.get(db, key) is None else self.keys.add)(key)

    def emptied(self, db: int) -> None:
        if db == 0:
            self.keys.clear()

    def swapped(self, a: int, b: int) -> None:
        self.loaded()

    def loaded(self) -> None:
        self.keys.clear()
        self.keyspace.follow([self.prefix])
        self.keyspace.run_in_background(self._build())

    def _build(self) -> Iterator[None]:
        for keys in self.keyspace.scan(0):
            self.changed(0, [key for key in keys if key.startswith(self.prefix)])
            yield

    def save(self, out: Writer) -> None:
        out.text(self.prefix)

    def load(self, source: Reader, version: int) -> None:
        self.prefix = source.text()

    def rewrite(self) -> list[list[bytes]]:
        return [[b"SAMPLE.INDEX", self.prefix]]

    def memory(self) -> int:
        return 100 * len(self.keys)


@module.command("SAMPLE.INDEX", flags=Flags.WRITE, spread=lambda arguments, replies: len(replies))
def index(ctx: Context, prefix: bytes) -> Simple:
    service = ctx.service(Names)
    service.prefix = prefix
    service.loaded()
    ctx.propagate()
    return OK


@module.command("SAMPLE.NAMES", spread=lambda arguments, replies: sorted(key for keys in replies for key in keys))
def names(ctx: Context) -> list[bytes]:
    service = ctx.service(Names)
    return [key for key in service.keys if service.keyspace.visible(0, key) and ctx.may_read(key)]
