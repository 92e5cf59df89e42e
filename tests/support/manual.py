"""The code blocks of the README and the manual."""

import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def blocks(page: str, kind: str, after: str = "") -> list[str]:
    """The code of one kind on a page, from the first occurrence of a text on."""
    text = (ROOT / page).read_text()
    return [code for found, code in BLOCK.findall(text, text.index(after)) if found == kind]


def anchors(page: Path) -> set[str]:
    """The fragments that GitHub makes of a page's headings."""
    headings = re.findall(r"^#+ (.*)$", BLOCK.sub("", page.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def build_site(folder: Path) -> Path:
    """Build the manual as a site, without Mermaid, and return its folder."""
    words = [sys.executable, "-m", "mkdocs", "build", "--site-dir", folder]
    done = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return folder
