"""The dashboard page: one self-contained document, assembled from the files in ``page/``.

``policy`` lists the digests of its styles and scripts, so the browser runs nothing else, whatever the displayed data
contains.
"""

import hashlib
import re
from base64 import b64encode
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Final

from ..process.pinned_files import read_pinned

FOLDER: Final = Path(__file__).with_name("page")

_STYLES: Final = re.compile(r'<link rel="stylesheet" href="(.+?)">')
_SCRIPT: Final = re.compile(r'<script src="(.+?)"></script>')


@dataclass(frozen=True, slots=True)
class Page:
    """The document, and the Content-Security-Policy that belongs to it."""

    body: bytes
    policy: str


@cache
def page() -> Page:
    """The page. Raises OSError when its files cannot be read."""
    digests: dict[str, list[str]] = {"style": [], "script": []}

    def inside(kind: str, found: re.Match[str]) -> str:
        text = read_pinned(FOLDER / found[1]).decode()
        digests[kind].append(f"'sha256-{b64encode(hashlib.sha256(text.encode()).digest()).decode()}'")
        return f"<{kind}>{text}</{kind}>"

    text = read_pinned(FOLDER / "index.html").decode()
    text = _STYLES.sub(lambda found: inside("style", found), text)
    text = _SCRIPT.sub(lambda found: inside("script", found), text)
    policy = (
        f"default-src 'none'; style-src {' '.join(digests['style'])}; script-src {' '.join(digests['script'])}; "
        "connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    )
    return Page(text.encode(), policy)
