"""The manual's site, as a reader uses it."""

import shutil
import subprocess
import sys
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from tests.support.manual import ROOT, build_site

pytestmark = [pytest.mark.wire, pytest.mark.extended]

#: The words with a digit that are broken across lines, in the cells of tables.
BROKEN_NUMBERS = """[...document.querySelectorAll("td")].flatMap((cell) => [...cell.childNodes])
  .filter((node) => node.nodeType === 3)
  .flatMap((node) => [...node.data.matchAll(/\\d[\\d.,]*\\d/g)].filter((number) => {
    const range = new Range();
    range.setStart(node, number.index);
    range.setEnd(node, number.index + number[0].length);
    return range.getClientRects().length > 1;
  }).map(String))"""


class QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    if shutil.which("npm") is None:
        pytest.skip("the diagrams need Mermaid, which npm downloads")
    folder, mermaid = build_site(tmp_path_factory.mktemp("site")), Path(sys.prefix, "mermaid.min.js")
    subprocess.run(["make", "-s", f"VENV={sys.prefix}", mermaid], cwd=ROOT, check=True)
    shutil.copy(mermaid, folder)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(QuietHandler, directory=folder)) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.parametrize(
    ("query", "section"),
    [("replace a host", "operating.html#replacing-a-host"), ("roll back", "upgrading.html#rolling-back")],
)
def test_the_search_finds_a_section_by_the_stems_of_its_title(browser, site, query, section):
    browser.open(f"{site}/index.html?q={query.replace(' ', '+')}")
    first = "document.querySelector('.md-search-result__item')"
    browser.wait_for(lambda page: page.run(f"Boolean({first})"))
    links = browser.run(f"[...{first}.querySelectorAll('a')].map((link) => link.pathname.slice(1) + link.hash)")
    assert section in links[:2]  # The first link is that of the page.


def test_a_phone_shows_whole_numbers_and_diagrams_that_can_be_read(browser, site):
    browser.look(390, 800)
    for page in "performance", "reliability", "sizing", "how-it-works":
        browser.open(f"{site}/{page}.html")
        browser.wait_for(
            lambda shown, page=page: shown.run("document.readyState + location.pathname") == f"complete/{page}.html"
        )
        assert browser.run(BROKEN_NUMBERS) == [], page
        assert browser.run("document.documentElement.scrollWidth <= innerWidth"), page
    widths = "[...document.querySelectorAll('div.mermaid')].map((diagram) => diagram.clientWidth)"
    browser.wait_for(lambda shown: shown.run(widths) == [640] * 4)
