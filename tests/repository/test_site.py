"""The manual builds as a site, in the order of its index."""

import re
import subprocess
import sys

from tests.support.manual import ROOT

DOCS = ROOT / "docs"


def test_the_site_builds_without_a_warning_and_loads_nothing_from_the_network(tmp_path):
    words = [sys.executable, "-m", "mkdocs", "build", "--site-dir", tmp_path]
    done = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    html = (tmp_path / "how-it-works.html").read_text()
    assert '<pre class="mermaid">' in html
    assert re.findall(r'<(?:script|link|img)[^>]*="(?:https?:)?//[^>]*', html) == []


def test_the_index_and_the_navigation_have_each_page_once_and_in_the_same_order():
    index = re.findall(r"^(?:## (.*)|- \[(.*?)\]\((.*?)\))", (DOCS / "index.md").read_text(), re.MULTILINE)
    navigation = (ROOT / "mkdocs.yml").read_text().partition("Contents: index.md\n")[2]
    assert re.findall(r"^ +- (?:(.*):$|(.*): (.*))", navigation, re.MULTILINE) == index
    assert sorted(["index.md", *(page for _, _, page in index if page)]) == sorted(p.name for p in DOCS.glob("*.md"))


def test_no_page_for_users_takes_a_figure_from_the_tests():
    pages = [page for page in DOCS.glob("*.md") if page.stem not in ("architecture", "contributing")]
    assert [page.name for page in pages if "](../tests/bench" in page.read_text()] == []
