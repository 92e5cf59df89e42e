"""The bounds that commands, options and loaders share."""

from typing import Final

MAX_UINT32: Final = 2**32 - 1
MAX_COUNT: Final = 2**63 - 1  #: what an integer reply can hold
MAX_EXPANSION: Final = 32768
MAX_BUCKET_SIZE: Final = 255
MAX_ITERATIONS: Final = 65535
MAX_TABLES: Final = 65536  #: of a cuckoo filter
MAX_DEPTH: Final = 65535  #: of a new sketch: each row costs one hash for every item
MAX_INCREMENT: Final = 100_000  #: of TOPK.INCRBY
