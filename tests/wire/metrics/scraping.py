"""Fetches and parses a node's metrics and the documents of its dashboard."""

import json
from base64 import b64encode
from collections.abc import Iterator, Mapping
from http.client import HTTPConnection, HTTPResponse
from typing import Any

from prometheus_client import Metric
from prometheus_client.parser import text_string_to_metric_families


def document(port: int, path: str, **headers: str) -> Any:
    """One of the documents that the page asks for."""
    answer, body = ask(port, path, headers=headers)
    assert answer.status == 200, body
    assert answer.headers["Content-Type"] == "application/json"
    return json.loads(body)


def basic(text: str) -> dict[str, str]:
    """The header of a user and password."""
    return {"Authorization": f"Basic {b64encode(text.encode()).decode()}"}


Labels = Mapping[str, str]


def ask(
    port: int, path: str = "/metrics", method: str = "GET", headers: Labels | None = None
) -> tuple[HTTPResponse, bytes]:
    """One request, on a connection of its own."""
    connection = HTTPConnection("127.0.0.1", port, timeout=20)
    try:
        connection.request(method, path, headers=dict(headers or {}))
        answer = connection.getresponse()
        return answer, answer.read()
    finally:
        connection.close()


def families(port: int, headers: Labels | None = None) -> dict[str, Metric]:
    """A scrape, parsed."""
    answer, body = ask(port, headers=headers)
    assert answer.status == 200, body
    assert answer.headers["Content-Type"] == "text/plain; version=0.0.4; charset=utf-8"
    found = list(text_string_to_metric_families(body.decode()))
    names = [family.name for family in found]
    assert len(set(names)) == len(names), "a family is there twice"
    return {family.name: family for family in found}


def samples(found: Mapping[str, Metric]) -> Iterator[tuple[str, Labels, float]]:
    """All of them."""
    for family in found.values():
        for sample in family.samples:
            yield sample.name, sample.labels, sample.value


def value(found: Mapping[str, Metric], name: str, **labels: str) -> float:
    """The one sample of that name whose labels include these."""
    values = [number for known, has, number in samples(found) if known == name and labels.items() <= has.items()]
    assert len(values) == 1, (name, labels, values)
    return values[0]
