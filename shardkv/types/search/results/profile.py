"""FT.PROFILE: where a query spent its time, in the layout of Redis 8.

A counter is the number of matches of its part, or of the documents that earlier parts of an intersection left if those
are fewer.
"""

from typing import TYPE_CHECKING, Any

from shardkv.resp.replies import Reply, Simple

from ..arguments import Steps, shown, with_simple_strings
from ..options import SearchOptions
from ..query.hits import Hits
from ..slicing import encoded
from ..text.analysis import display

if TYPE_CHECKING:
    from pyroaring import BitMap

    from shardkv.module import Keyspace

    from ..query.options import QueryOptions
    from ..query.running import Matches


class Profile:
    """Collects the times and counts of one request. ``limited``: the expansions of a pattern are only counted."""

    def __init__(self, keyspace: Keyspace, limited: bool) -> None:
        self.limited = limited
        self.matches: Matches | None = None
        self.shards: list[dict[str, Any]] = []  #: in a cluster, the report of each shard
        self.warnings: list[str] = []  #: besides those of the matches
        self._in_keys = False
        self._stopwatch = keyspace.stopwatch
        self._with_times = keyspace.options(SearchOptions).search__print_profile_clock
        self._started = self._parsed = self._last = self._stopwatch()
        self._steps: list[dict[str, Any]] = []

    def parsed(self, options: QueryOptions) -> None:
        """The request has been parsed. From here on a timeout is reported in the profile, not as an error."""
        options.timeout_is_warning = True
        self._in_keys = options.in_keys is not None
        self._parsed = self._last = self._stopwatch()

    def step(self, name: str, count: int, seconds: float | None = None) -> None:
        """A stage has produced ``count`` rows; by default it took the time since the previous one."""
        before, self._last = self._last, self._stopwatch()
        taken = self._last - before if seconds is None else seconds
        self._steps.append({"Type": name, **self._time("Time", taken), "Counter": count})

    def report(self) -> Steps[dict[str, Any]]:
        """The profile of this node, as plain data."""
        warnings = [*self.warnings, *(self.matches.warnings if self.matches else ()), "None"]
        report: dict[str, Any] = {
            **self._time("Total profile time", self._stopwatch() - self._started),
            **self._time("Parsing time", self._parsed - self._started),
            **self._time("Pipeline creation time", 0.0),  # part of parsing here
            **self._time("Total GIL time", 0.0),  # no lock is taken here
            "Warning": warnings[0],
        }
        if self.matches is not None:
            root, ids = self.matches.root, self.matches.ids
            if self._in_keys:
                root = Hits("INTERSECT", ids, [Hits("ID-LIST", ids), root], seconds=root.seconds)
            report["Iterators profile"] = yield from self._iterator(root)
        return report | {"Result processors profile": self._steps}

    def reply(self, results: Reply, resp3: bool) -> Steps[Reply]:
        """The reply to FT.PROFILE."""
        own = yield from self.report()
        parts = {"Shards": self.shards or [own], "Coordinator": own if self.shards else {}}
        profile = yield from encoded(parts, resp3, with_simple_strings)
        return {Simple("Results"): results, Simple("Profile"): profile} if resp3 else [results, profile]

    def _time(self, name: str, seconds: float) -> dict[str, float]:
        return {name: round(seconds * 1000.0, 3)} if self._with_times else {}

    def _iterator(self, hits: Hits, candidates: BitMap | None = None) -> Steps[dict[str, Any]]:
        """Counts the documents to check: its own, or the ``candidates`` that earlier parts left if those are fewer."""
        yield
        if hits.kind == "TEXT" and not hits.ids:
            hits = Hits("EMPTY", hits.ids, seconds=hits.seconds)
        report: dict[str, Any] = {"Type": hits.kind}
        if hits.term:
            report["Query type" if hits.children else "Term"] = shown(display(hits.term))
        count = len(hits.ids) if candidates is None else min(len(hits.ids), len(candidates))
        report |= {**self._time("Time", hits.seconds), "Counter": count}
        if hits.term and not hits.children:
            report["Size"] = hits.document_frequency or len(hits.ids)
        elif hits.kind == "UNION" and self.limited and hits.term != b"UNION":
            report["Child iterators"] = f"The number of iterators in the union is {len(hits.children)}"
        elif hits.kind in ("INTERSECT", "UNION"):
            report["Child iterators"] = yield from self._parts(hits, candidates)
        elif hits.children:
            report["Child iterator"] = yield from self._iterator(hits.children[0], candidates)
        return report

    def _parts(self, hits: Hits, candidates: BitMap | None) -> Steps[list[dict[str, Any]]]:
        """The rarest part of an intersection comes first, unless the order matters."""
        as_given, reports = hits.ordered or hits.kind == "UNION", []
        for part in sorted(hits.children, key=lambda part: 0 if as_given else len(part.ids) / part.conditions):
            reports.append((yield from self._iterator(part, candidates)))
            if hits.kind == "INTERSECT":
                candidates = part.ids if candidates is None else candidates & part.ids
        return reports
