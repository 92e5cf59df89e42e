"""The options of JSON."""

from ...config.kinds import Flag
from ...config.schema import IMMUTABLE, Option, Table


class JsonOptions(Table, title="JSON"):
    """Both are set at start-up, as in Redis."""

    json_auto_create_deep_paths = Option(
        Flag(),
        False,
        "Whether writes create the objects that are missing along their path. Give all nodes the same value.",
        mutable=IMMUTABLE,
    )
    json_legacy_rdb_depth_limit = Option(
        Flag(),
        False,
        "Whether loaded documents may be nested only 128 levels deep.",
        mutable=IMMUTABLE,
        no_effect="the limit for loaded documents is fixed",
    )
