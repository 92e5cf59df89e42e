"""The manual builds as a site, in the order of its index."""

import re
from html import unescape

import pytest
from markdown_it import MarkdownIt

from tests.support.manual import ROOT, build_site

DOCS = ROOT / "docs"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    return build_site(tmp_path_factory.mktemp("site"))


def test_the_site_builds_without_a_warning_and_loads_nothing_from_the_network(site):
    html = (site / "how-it-works.html").read_text()
    assert '<pre class="mermaid">' in html
    assert re.findall(r'<(?:script|link|img)[^>]*="(?:https?:)?//[^>]*', html) == []


def test_each_code_span_of_the_site_is_what_its_page_means(site):
    """That is what a reader of the repository sees, by the rules of GitHub's Markdown."""
    reader = MarkdownIt("commonmark").enable("table")
    for page in DOCS.glob("*.md"):
        parts = (part for block in reader.parse(page.read_text()) for part in block.children or ())
        meant = [part.content.strip() for part in parts if part.type == "code_inline"]
        article = re.search(r"<article.*</article>", (site / f"{page.stem}.html").read_text(), re.DOTALL)[0]
        shown = re.findall(r"<code>(.*?)</code>", re.sub(r"(?s)<pre.*?</pre>", "", article))
        assert list(map(unescape, shown)) == meant, page.name


def test_the_index_and_the_navigation_have_each_page_once_and_in_the_same_order():
    index = re.findall(r"^(?:## (.*)|- \[(.*?)\]\((.*?)\))", (DOCS / "index.md").read_text(), re.MULTILINE)
    navigation = (ROOT / "mkdocs.yml").read_text().partition("Contents: index.md\n")[2]
    assert re.findall(r"^ +- (?:(.*):$|(.*): (.*))", navigation, re.MULTILINE) == index
    assert sorted(["index.md", *(page for _, _, page in index if page)]) == sorted(p.name for p in DOCS.glob("*.md"))


def test_no_page_for_users_takes_a_figure_from_the_tests():
    pages = [page for page in DOCS.glob("*.md") if page.stem not in ("architecture", "contributing")]
    assert [page.name for page in pages if "](../tests/bench" in page.read_text()] == []
