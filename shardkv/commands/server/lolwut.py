"""LOLWUT: draws a random picture.

The picture is a Voronoi diagram that represents a keyspace divided among shards.
"""

from typing import TYPE_CHECKING, Final

from ...declaration.flags import Flags
from ...declaration.grammar import integer, maybe
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...resp.numbers import parse_int
from ...resp.replies import Verbatim
from ...state.context import Context
from ...state.versions import REDIS_VERSION, SHARDKV_VERSION

if TYPE_CHECKING:
    from collections.abc import Sequence
    from random import Random

#: Default and maximum numbers of columns, rows and shards.
_USUAL: Final = (66, 18, 6)
_MOST: Final = (120, 40, 16)
#: A letter on a terminal is about twice as high as it is wide.
_TALL: Final = 2
_SHADES: Final = ".:-=+*#%@oxsvnzuc~^<>(){}/"


def draw(rng: Random, columns: int, rows: int, shards: int) -> str:
    """Draw ``rows`` lines. Each shard has its own shade and a capital letter; borders are blank."""
    points = [(rng.randrange(columns), rng.randrange(rows)) for _ in range(shards)]
    lines = []
    for y in range(rows):
        lines.append("".join(_place(points, x, y) for x in range(columns)).rstrip())
    return "\n".join(lines)


def _place(points: Sequence[tuple[int, int]], x: int, y: int) -> str:
    if (x, y) in points:
        return chr(ord("A") + points.index((x, y)))
    near = sorted((abs(x - px) + _TALL * abs(y - py), shard) for shard, (px, py) in enumerate(points))
    if len(near) > 1 and near[1][0] - near[0][0] <= 1:
        return " "
    return _SHADES[near[0][1]]


@command(
    "LOLWUT",
    maybe(integer("version", token="VERSION")),
    flags=Flags.READONLY | Flags.FAST,
    group="server",
    reach=Reach.NODE,
    since="5.0.0",
    raw=True,  # further arguments are dimensions; invalid ones are ignored
)
def lolwut(ctx: Context, words: list[bytes]) -> Verbatim:
    """Returns a random picture and the server version."""
    given = words[1:]
    if len(given) >= 2 and given[0].upper() == b"VERSION":
        parse_int(given[1])  # the version is validated but does not change the picture
        given = given[2:]
    measures = list(_USUAL)
    for place, word in enumerate(given[:3]):
        if word.isdigit():
            measures[place] = min(max(int(word[:9]), 1), _MOST[place])
    picture = draw(ctx.rng, *measures)
    return Verbatim(
        f"{picture}\n\nA field of keys and its shards. Redis ver. {REDIS_VERSION}, shardkv {SHARDKV_VERSION}\n".encode()
    )
