from array import array
from collections.abc import Callable, Iterable, Sequence

from .codes import Code
from .search import Links, Points

def encode(vector: array[float], coding: int) -> tuple[bytes, float, float]: ...
def project(weights: bytes, vector: array[float]) -> array[float]: ...
def distances(points: Points, query: Code, places: Iterable[int]) -> list[float]: ...
def choose(points: Points, found: Sequence[tuple[float, int]], most: int) -> list[tuple[float, int]]: ...
def sound(links: Links) -> bool: ...
def search(
    points: Points,
    links: Links,
    query: Code,
    entry: int,
    layer: int,
    width: int,
    accept: Callable[[int], object] | None = None,
    effort: int = 0,
) -> list[tuple[float, int]]: ...
