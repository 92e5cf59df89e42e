"""The primary code of Lawrence Philips's Double Metaphone, as a table of rules."""

import re
from functools import cache
from typing import Final

_LENGTH: Final = 4
_SILENT_STARTS: Final = ("GN", "KN", "PN", "WR", "PS")

# A rule is a pattern, which consumes letters, and their code. The first rule that matches applies. In patterns ``v``
# is a vowel; the other small letters are conditions on the whole word, which ``metaphone`` defines.
_RULES: Final = (
    ("^v", "A"),
    ("BB?", "P"),
    ("(?<=[^AEIOUY]A)CH(?![IE])|(?<=[BM]A)CH(?=ER)|CH(?=IA)|(?<=.)CH(?=AE)", "K"),
    ("^CA(?=ESAR)", "S"),
    ("^CH(?=ARAC|ARIS|OR(?!E)|YM|EM)|gCH|(?<=OR)CH(?=ES|ID)|(?<=AR)CH(?=IT)|CH(?=[TS])", "K"),
    ("(?:^|(?<=[AOUE]))CH(?=[LRNMBHFVW ]|$)|mCH", "K"),
    ("CH|CCI(?=A)", "X"),
    ("(?<!WI)CZ", "S"),
    ("(?<=^A)CC(?!HU)[IEH]|(?<=U)CCE(?=[ES])", "KS"),
    ("(?<!^M)CC(?!HU)[IEH]", "X"),
    ("(?<!^M)CC|C[KGQ]", "K"),
    ("C[IEY]", "S"),
    ("C(?:C(?![EI]))?", "K"),
    ("DG[IEY]", "J"),
    ("DG", "TK"),
    ("D[TD]?", "T"),
    ("FF?|VV?|PH", "F"),
    ("^GH(?=I)", "J"),
    ("(?<!v)GH", "K"),
    ("(?:(?<=[BHD].)|(?<=[BHD]..)|(?<=[BH]...)|(?<=I))GH", ""),
    ("(?<=[CGLRT].U)GH", "F"),
    ("GH", "K"),
    ("n(?<!^v)GN(?!EY)", "N"),
    ("GN", "KN"),
    ("nGL(?=I)", "KL"),
    ("^G(?=Y|E[SPBLYIR]|I[BLNE]).|d(?<![EI])G(?:E(?=R)|(?<![RO]G)Y)", "K"),
    ("gG[EIY]|g(?<=[AO])GG(?=I)|GE(?=T)", "K"),
    ("G[EIY]|(?<=[AO])GG(?=I)", "J"),
    ("GG?|KK?|QQ?", "K"),
    ("(?:^|(?<=v))Hv|^J(?=OSE$)", "H"),
    ("J(?=OSE)|^JJ?|J$|(?<![SKL])J(?![LTKSNMBZ])J?", "J"),
    ("JJ?", ""),
    ("LL?", "L"),
    ("(?<=U)MB(?=$|ER)|MM?", "M"),
    ("NN?", "N"),
    ("P[PB]?", "P"),
    ("n(?<=IE)(?<!M[EA]IE)R$", ""),
    ("RR?", "R"),
    ("(?<=[IY])S(?=L)|(?<=[AO]I)S$", ""),
    ("SH(?=EIM|OEK|OLM|OLZ)|SI[OA]|SC[IEY]", "S"),
    ("SCH(?=OO|UY|ED|EM)|SC(?!H).?", "SK"),
    ("^S(?=UGAR)|SC?H|TIO(?=N)|TIA|TCH", "X"),
    ("S[SZ]?|^X", "S"),
    ("TH(?=[OA]M)|gT(?:H|T(?=H))", "T"),
    ("TH|TT(?=H)", "0"),
    ("T[TD]?", "T"),
    ("WR", "R"),
    ("^WI[CT]Z", "ATS"),
    ("^W(?=v|H)", "A"),
    ("gW", ""),
    ("WI[CT]Z", "TS"),
    ("(?<=[AO]U)X$", ""),
    ("X[CX]?", "KS"),
    ("ZH", "J"),
    ("ZZ?", "S"),
    (".", ""),
)


@cache
def _pattern(**holds: bool) -> re.Pattern[str]:
    """All rules as one expression, for words with these properties."""
    marks = {ord(mark): "" if true else "(?!)" for mark, true in holds.items()} | {ord("v"): "[AEIOUY]"}
    return re.compile("|".join(f"({rule})" for rule, _ in _RULES).translate(marks), re.DOTALL)


def metaphone(word: bytes) -> bytes:
    """How a word sounds, in up to four letters; empty if it has no Latin letters."""
    text = word.upper().decode("latin-1")
    pattern = _pattern(
        n=not ("W" in text or "K" in text or "CZ" in text),
        g=text.startswith("SCH"),
        m=text.startswith("MC"),
        d=not text.startswith(("DANGER", "RANGER", "MANGER")),
    )
    matches = pattern.finditer(text, int(text.startswith(_SILENT_STARTS)))
    return "".join(_RULES[(match.lastindex or 0) - 1][1] for match in matches)[:_LENGTH].encode()
