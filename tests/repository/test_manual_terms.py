"""The manual describes today's product, and explains its terms."""

import re

import pytest

from shardkv.cluster.phases import Phase, ReasonCode
from tests.released.released import RELEASES
from tests.support.manual import BLOCK, ROOT

GENERATED = {"admin.md", "commands.md", "metrics.md", "options.md"}
PAGES = {path.name: BLOCK.sub("", path.read_text()) for path in [ROOT / "README.md", *(ROOT / "docs").glob("*.md")]}
WRITTEN = sorted(PAGES.keys() - GENERATED)
ABOUT_UPGRADING = {"upgrading.md", "interfaces.md"}
#: Terms that a user of Redis does not know, with the pages that explain them.
TERMS = {"the front": "endpoint.md", "keeper": "repair.md", "spare nodes?|a spare": "repair.md", "bless(ed|ing)s?": ""}


@pytest.mark.parametrize("page", sorted({*WRITTEN} - ABOUT_UPGRADING))
def test_other_pages_name_an_old_release_only_as_that_of_their_figures(page):
    old = "|".join(re.escape(release.version) for release in RELEASES)
    naming = [line for line in PAGES[page].splitlines() if re.search(rf"(?<![\d.])({old})(?!\.?\d)", line)]
    assert [line for line in naming if "figures" not in line] == []


@pytest.mark.parametrize("page", sorted({*WRITTEN} - {"how-it-works.md", "architecture.md", "contributing.md"}))
def test_a_term_is_linked_or_defined_at_its_first_use(page):
    for term, home in TERMS.items():
        pattern = re.compile(r"\b({})\b".format(term.replace(" ", r" [*\[]?")), re.IGNORECASE)
        if page != home and (first := pattern.search(PAGES[page])):
            assert re.match(r"\*|[\w ]*\]\(", PAGES[page][first.end() :]), f"explain {first[0]!r}"


@pytest.mark.parametrize(("column", "values"), [("phase", Phase), ("code", ReasonCode)])
def test_the_manual_lists_each_value_of_an_info_field(column, values):
    table = PAGES["monitoring.md"].partition(f"| {column} | meaning |")[2].partition("\n\n")[0]
    assert re.findall(r"^\| `(.*?)` \|", table, re.MULTILINE) == [each.value for each in values if each.value]
