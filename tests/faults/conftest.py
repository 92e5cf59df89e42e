"""The nodes of these tests must serve their metrics throughout."""

from collections.abc import Iterator

import pytest

from .scraping import Scraping


@pytest.fixture(autouse=True, scope="module")
def scraped() -> Iterator[None]:
    """Scrape every node that the module's tests and fixtures start."""
    with Scraping() as scraping:
        yield
    assert not scraping.errors
