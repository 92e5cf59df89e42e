"""Parts of the grammar that several commands share, for COMMAND DOCS and the reference."""

from typing import Final

from ...declaration.grammar import Arg, block, double, flag, integer, maybe, one_of, value
from .aggregation import NAMES
from .options import POLICIES

_POLICIES: Final = tuple(flag(name.upper()) for name in POLICIES[1:])

ENCODING: Final = maybe(one_of("encoding", flag("COMPRESSED"), flag("UNCOMPRESSED"), token="ENCODING"))
ON_DUPLICATE: Final = maybe(one_of("override", *_POLICIES, token="ON_DUPLICATE"))
SETTINGS: Final = (
    maybe(integer("retentionPeriod", token="RETENTION")),
    maybe(integer("size", token="CHUNK_SIZE")),
    maybe(one_of("policy", *_POLICIES, token="DUPLICATE_POLICY")),
    maybe(block("ignore", integer("maxTimeDiff"), double("maxValDiff"), token="IGNORE")),
    maybe(block("labels", value("label"), value("value"), many=True, token="LABELS")),
)
SAMPLE: Final = (value("timestamp"), double("value"))
INTERVAL: Final = (value("fromTimestamp"), value("toTimestamp"))
LATEST: Final = maybe(flag("LATEST"))
AGGREGATION: Final = (
    one_of("aggregator", *(flag(name.decode()) for name in NAMES.values()), token="AGGREGATION"),
    integer("bucketDuration"),
)
FILTER: Final = (
    maybe(one_of("labels", flag("WITHLABELS"), value("label", many=True, token="SELECTED_LABELS"))),
    value("filterExpr", many=True, token="FILTER"),
)
GROUP: Final = maybe(block("group", value("label", token="GROUPBY"), value("reducer", token="REDUCE")))


def range_options(*, per_key: bool) -> tuple[Arg, ...]:
    """The arguments of range queries. ``per_key``: each key has its own list of aggregations."""
    return (
        *INTERVAL,
        LATEST,
        maybe(integer("timestamp", many=True, token="FILTER_BY_TS")),
        maybe(block("values", double("min"), double("max"), token="FILTER_BY_VALUE")),
        maybe(integer("count", token="COUNT")),
        maybe(
            block(
                "aggregation",
                maybe(value("align", token="ALIGN")),
                value("aggregators", many=per_key, token="AGGREGATION"),
                integer("bucketDuration"),
                maybe(value("bucketTimestamp", token="BUCKETTIMESTAMP")),
                maybe(flag("EMPTY")),
            )
        ),
    )


RANGE: Final = range_options(per_key=False)
