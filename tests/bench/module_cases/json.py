"""JSON documents of 1 KB and 100 KB."""

import json
from collections.abc import Iterator
from functools import lru_cache, partial

from tests.bench.modules import Memory, Request, Speed

_PATHS = {
    "a wildcard": "$.orders[*].price",
    "a filter": "$.orders[?(@.price>5 && @.paid==true)].sku",
    "a descent": "$..price",
}


@lru_cache(maxsize=64)
def document(number: int, orders: int) -> bytes:
    """A customer with orders of about 100 bytes each. The fields that the cases use come last."""
    bought = [
        {"id": number * 1000 + n, "sku": f"sku-{number}-{n}", "price": n % 90 + 0.99, "paid": n % 3 > 0,
         "note": f"leave parcel {n} at door {number}"}
        for n in range(orders)
    ]  # fmt: skip
    address = {"street": f"{number} Main Street", "city": "London"}
    customer = {"name": f"customer {number}", "orders": bought, "address": address, "visits": 0, "tags": ["new"]}
    return json.dumps(customer, separators=(",", ":")).encode()


def _fill(orders: int, count: int) -> Iterator[Request]:
    return (("JSON.SET", f"doc:{n}", "$", document(n, orders)) for n in range(count))


def _cases(size: str, orders: int, keys: int, whole: int) -> list[Speed]:
    setup = partial(_fill, orders, keys)

    def key(n: int) -> str:
        return f"doc:{n * 7 % keys}"

    def get(path: str, n: int) -> Request:
        return "JSON.GET", key(n), path

    def several(n: int) -> list[str]:
        return [key(n + step) for step in range(10)]

    return [
        Speed(f"JSON.SET {size}", lambda n: ("JSON.SET", key(n), "$", document(n % 61, orders)), setup, whole),
        Speed(f"JSON.GET {size}", lambda n: ("JSON.GET", key(n), "$"), setup, whole),
        Speed(f"JSON.GET a field of {size}", lambda n: ("JSON.GET", key(n), "$.address.city"), setup),
        *(Speed(f"JSON.GET with {name} in {size}", partial(get, path), setup, whole) for name, path in _PATHS.items()),
        Speed(f"JSON.SET a field of {size}", lambda n: ("JSON.SET", key(n), "$.address.city", f'"town {n}"'), setup),
        Speed(f"JSON.NUMINCRBY in {size}", lambda n: ("JSON.NUMINCRBY", key(n), "$.visits", 1), setup),
        Speed(f"JSON.MGET a field of 10 × {size}", lambda n: ("JSON.MGET", *several(n), "$.visits"), setup, 10_000),
        Speed(f"JSON.ARRAPPEND in {size}", lambda n: ("JSON.ARRAPPEND", key(n), "$.tags", f'"t{n}"'), setup),
    ]


CASES = [
    *_cases("1 KB", 10, 5000, 20_000),
    *_cases("100 KB", 1000, 100, 320),
    Memory("JSON document of 1 KB", partial(_fill, 10), 40_000, 1.2),
    Memory("JSON document of 100 KB", partial(_fill, 1000), 2000, 1.2),
]
