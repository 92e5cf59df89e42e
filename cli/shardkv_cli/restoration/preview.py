"""What ``restore --dry-run`` says about each key."""

from collections import Counter
from enum import StrEnum
from typing import Any, Final

import click

from ..access import Access
from ..client import connect
from ..cluster.key_count import time_of
from ..exits import Failure
from ..files.rdb_list import key_fields
from ..files.rdb_walk import readable
from ..live.servers import IncompatibleTarget, Servers, answer_of, error_in
from ..survey.reports import Survey
from .chosen_keys import ChosenKeys, end_of
from .owners import look_up, reach_owners

#: Without a filter, so many keys of each outcome are listed.
EXAMPLES: Final = 20


class Outcome(StrEnum):
    """What a restore would do to a key."""

    CREATED = "created"
    REPLACED = "replaced"
    KEPT = "kept"
    SKIPPED = "skipped"  #: The backup's key has expired.
    DELETED = "deleted"  #: The backup's key has expired, and replaces one that exists.


def _outcome(*, exists: bool, has_expired: bool, replace: bool) -> Outcome:
    if not exists:
        return Outcome.SKIPPED if has_expired else Outcome.CREATED
    if not replace:
        return Outcome.KEPT
    return Outcome.DELETED if has_expired else Outcome.REPLACED


class Preview:
    """Counts the keys by their outcome. It prints those that it lists at once, or collects them for JSON."""

    def __init__(self, *, lists_all: bool, as_json: bool) -> None:
        self._lists_all = lists_all
        self._as_json = as_json
        self._counts: Counter[Outcome] = Counter()
        self._rows: list[dict[str, object]] = []

    async def look(self, seen: Survey, chosen: ChosenKeys, access: Access, *, replace: bool) -> None:
        """Ask the cluster which of the keys it has. Raises Failure."""
        async with connect(seen.asked, access) as client:
            now = await time_of(client)
        async with reach_owners(seen, access) as servers:
            for database, keys, requests in chosen.portions():
                for key, request, reply in zip(keys, requests, await _replies(servers, database, keys), strict=True):
                    if not isinstance(reply, int):
                        raise Failure(f"the key '{readable(key)}' cannot be looked up: {error_in(answer_of([reply]))}")
                    has_expired = (end := end_of(request)) is not None and end <= now
                    self._note(_outcome(exists=bool(reply), has_expired=has_expired, replace=replace), database, key)

    def _note(self, outcome: Outcome, database: int, key: bytes) -> None:
        self._counts[outcome] += 1
        if not self._lists_all and self._counts[outcome] > EXAMPLES:
            return
        if self._as_json:
            self._rows.append({"outcome": outcome, "db": database, **key_fields(key)})
        else:
            click.echo(f"  {outcome:<8} db {database:<2} {readable(key)}")

    @property
    def fields(self) -> dict[str, object]:
        """The result for JSON."""
        return {**{outcome.value: self._counts[outcome] for outcome in Outcome}, "listed": self._rows}

    def __str__(self) -> str:
        counts = self._counts
        text = f"{counts[Outcome.CREATED]} key(s) would be created, {counts[Outcome.REPLACED]} replaced, and "
        text += f"{counts[Outcome.KEPT]} kept."
        for outcome in (Outcome.SKIPPED, Outcome.DELETED):
            text += f" {counts[outcome]} would be {outcome}, because the backup's have expired." * bool(counts[outcome])
        if not self._lists_all and max(counts.values(), default=0) > EXAMPLES:
            text += f" Only the first {EXAMPLES} of each kind are listed; --match '*' lists all."
        return text


async def _replies(servers: Servers, database: int, keys: list[bytes]) -> list[Any]:
    try:
        return await look_up(servers, database, keys)
    except IncompatibleTarget:  # The backup's options will add this database.
        return [0] * len(keys)
