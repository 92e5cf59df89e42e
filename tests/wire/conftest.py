"""The fixtures of the tests that look at a page."""

from collections.abc import Iterator

import pytest

from tests.support.browser import Browser
from tests.support.browser_tools import chromium


@pytest.fixture(scope="module")
def _browser() -> Iterator[Browser]:
    if chromium() is None:
        pytest.skip("there is no Chromium to look at the page with ('make tools' looks for one)")
    with Browser() as browser:
        yield browser


@pytest.fixture
def browser(_browser: Browser) -> Iterator[Browser]:
    """A browser that must have logged no errors by the end."""
    _browser.look(1280, 900)
    yield _browser
    complaints, _browser.complaints = _browser.complaints, []
    assert [text for text in complaints if "net::ERR_CONNECTION" not in text] == []  # the node may have gone first
