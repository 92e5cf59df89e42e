"""The recorded replies of Redis Stack 7.4 to definitions and queries, with the reason for each difference."""

from pprint import pformat
from typing import Any

from tests.support.recordings import Difference, report

from .recorded import mismatches

#: The others belong to the tests of aggregation.
_SCENARIOS = "^(?!aggregate|cursors|suggestions|spelling|dictionaries|config)"


def _rows(reply: Any) -> list[str]:
    return sorted(map(pformat, reply.get("+results", []) if isinstance(reply, dict) else reply[1:]))


def _total(reply: Any) -> int:
    return reply["+total_results"] if isinstance(reply, dict) else reply[0]


def _same_rows(want: Any, have: Any) -> bool:
    """Whether only the total or the order differs."""
    return not isinstance(have, str) and _rows(want) == _rows(have)


def _was_syntax_error(want: Any, have: Any) -> bool:
    return str(want).startswith("-Syntax error")


KNOWN = (
    # Redis 8
    Difference("case is folded in all of Unicode", "text: (unicode|how)", r"FT.SEARCH a .*[éαиИ]|FT.TAGVALS"),
    Difference("the layout of FT.PROFILE", "profile", accept=lambda _, have: "+Shards" in str(have)),
    Difference("an index is no key, and @search exists", "server: the module", "COMMAND|ACL CAT"),
    Difference("permissions follow the prefixes", "rights"),
    Difference("newer hash commands", request="HGETDEL|HSETEX"),
    Difference("a missing dictionary is empty", request="FT.DICTDUMP"),
    Difference("BM25STD applies the weight of a word", "scores: each", r".*\$weight:3} SCORER BM25STD"),
    Difference(
        "BM25STD explains a weight of 1 too",
        request=".*BM25STD",
        accept=lambda want, have: str(want) == str(have).replace("Weight 1.00 * IDF", "IDF"),
    ),
    Difference(
        "words are stemmed under every operator",
        request=r"FT.EXPLAIN .*([-~]\(?a1|-the cat|KNN)|FT.SEARCH books hello ~kings",
        accept=lambda _, have: not str(have).startswith("-"),
    ),
    Difference("a word is not stemmed for a named NOSTEM field", "text: stemming", "FT.SEARCH a @u:run"),
    Difference(
        "unknown fields, fields of another type and reversed ranges are errors",
        accept=lambda _, have: str(have).startswith(("-Unknown field at", "-Expected a ", "-Invalid numeric range")),
        request=r"FT.(SEARCH|EXPLAIN) ",
    ),
    Difference("a field needs a name", request="FT.CREATE d SCHEMA  TEXT", accept=lambda _, have: "empty" in have),
    Difference("intersections are flat", "query: how", r"FT.EXPLAIN books a1\*"),
    # Faults of Redis Stack
    Difference("the total is always exact", request=".*(DIALECT 4|WITHOUTCOUNT)", accept=_same_rows),
    Difference("RENAME and MOVE leave nothing behind", "documents: rename", "FT.SEARCH"),
    Difference("only database 0 is indexed and read", "documents: other|search: a document without", "FT.(SEARCH|AGG)"),
    Difference("deleted documents do not count in scores", "scores: the plainest", "FT.SEARCH a hello SCORER BM25STD"),
    Difference("a stem counts also beside a tag", "scores: explained, more", r".*@tags:{classic} kings"),
    Difference(
        "TFIDF of a document without text is not infinite",
        "documents: which|query: (tags|geo)|json: (which|updates)",
        "FT.SEARCH",
        accept=_same_rows,
    ),
    Difference("a highlight or summary cuts no word", "highlight", r"FT.SEARCH a (foo\\-bar HIGHLIGHT|\* SUMMARIZE)"),
    Difference("failures of JSON fields are counted by field too", "json: which", "FT.INFO"),
    Difference("a misspelled DD drops nothing", request="FT.DROPINDEX a XX"),
    Difference("a typo in an error", request="FT.SYNADD"),
    Difference("a missing value is an error in any row", "json: values", "FT.AGGREGATE.*APPLY"),
    Difference("groups of nested arrays stay apart", "json: values", "FT.AGGREGATE.*GROUPBY.*DIALECT [34]"),
    Difference("groups come in the order of their first row", "json", "FT.AGGREGATE.*GROUPBY", accept=_same_rows),
    Difference("a prefix of one letter finds its terms", "query: (prefix|spaces)", r"FT.SEARCH \w+ (@g:{)?\w\*"),
    Difference(
        "a value that does not fit keeps only its field out",
        "geo: forms|documents: which keys|vectors: what is no|json: which documents",
        r"FT.SEARCH a (\*|hello NOCONTENT)",
        accept=lambda want, have: _total(have) > _total(want),
    ),
    Difference(
        "such a document is counted",
        "documents: which keys|query: geo|info: fields|vectors: what is no",
        "FT.INFO|EVAL.*num_docs",
    ),
    # More is accepted
    Difference(
        "tag lists: accepted, or refused earlier", "query", r".*:{.*DIALECT 1|.*{'x-1'}", accept=_was_syntax_error
    ),
    Difference("a KNN filter needs no parentheses", "vectors", r".*=>\[KNN", accept=_was_syntax_error),
    Difference("a JSON path needs no $", request="FT.SEARCH new1 "),
    Difference("HIGHLIGHT passes over other fields", "json: values", ".*AS first HIGHLIGHT"),
    # Another implementation
    Difference("FT.DEBUG shows other structures", request="FT.DEBUG"),
    Difference("Snowball 3", request="FT.EXPLAIN a universities"),
    Difference("records are counted differently", "info: fields", "EVAL.*num_records"),
    Difference("a null is returned as one", "json: values", r".*RETURN 1 total DIALECT [34]"),
    Difference("cosine distances of zero and of parallel vectors", "vectors: (metrics|hnsw with)", ".*KNN [15] @c"),
)


def test_definitions_and_queries_are_answered_as_recorded() -> None:
    found = mismatches(_SCENARIOS)
    unexpected = [one for one in found if not any(difference.covers(one) for difference in KNOWN)]
    assert not unexpected, report(unexpected)
    assert [difference.reason for difference in KNOWN if not any(map(difference.covers, found))] == []
