"""The languages of documents and queries, and their stemmers."""

from typing import Any, Final

from Stemmer import Stemmer

_NAMES: Final = (
    "english arabic basque catalan chinese danish dutch finnish french german greek hindi hungarian italian indonesian "
    "irish lithuanian nepali norwegian portuguese romanian russian spanish swedish tamil turkish armenian serbian "
    "yiddish"
)
#: In the order in which snapshots number them.
LANGUAGES: Final = tuple(_NAMES.split())
#: Snowball 3 gave the name "dutch" to a new algorithm; Redis uses the old one.
_ALGORITHMS: Final = {"dutch": "dutch_porter", "chinese": "english"}


def language_named(word: bytes) -> str | None:
    """The language with this name, in any case."""
    name = word.lower().decode("latin-1")
    return name if name in LANGUAGES else None


class Stemmers:
    """The stemmers of one index. They have state, so engines in different threads must not share them."""

    def __init__(self) -> None:
        self._stemmers: dict[str, Any] = {}

    def stem(self, word: bytes, language: str) -> bytes:
        """The stem of a word; the word itself if it is not UTF-8."""
        stemmer = self._stemmers.get(language)
        if stemmer is None:
            stemmer = self._stemmers[language] = Stemmer(_ALGORITHMS.get(language, language), maxCacheSize=0)
        try:
            stem: str = stemmer.stemWord(word.decode())
        except UnicodeDecodeError:
            return word
        return stem.encode() or word
