"""Search works without PyStemmer, which Python 3.15 does not get."""

from __future__ import annotations

import subprocess
import sys

PROGRAM = """
from shardkv.types.search.text.languages import LANGUAGES, Stemmers
words = "running Häuser lopende mangées книги çocuklar الكتاب".split()
print([Stemmers().stem(word.encode(), language) for language in LANGUAGES for word in words])
"""


def test_both_libraries_give_the_same_stems_in_every_language():
    usual, in_python = (
        subprocess.check_output([sys.executable, "-c", first + PROGRAM], text=True)
        for first in ("", "import sys; sys.modules['Stemmer'] = None")
    )
    assert in_python.startswith("[b'run',")
    assert in_python == usual
