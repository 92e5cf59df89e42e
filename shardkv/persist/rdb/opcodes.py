"""RDB constants: versions, opcodes, value types and length encodings."""

from typing import Final

MAGIC: Final = b"REDIS"
MAGIC_VALKEY: Final = b"VALKEY"
MAGIC_COMPRESSED: Final = b"VCS"
#: How a snapshot can begin.
MAGICS: Final = (MAGIC, MAGIC_VALKEY, MAGIC_COMPRESSED)
#: Bytes of the magic with its version, the same for both: ``REDIS0010``, ``VALKEY080``.
MAGIC_SIZE: Final = 9

#: The default version, which redis-server 7.0 and later can read.
VERSION_WRITTEN: Final = 10
#: Written if hash fields have expiry times: Redis 7.4.
VERSION_FIELD_TIMES: Final = 12
#: Written if streams have idempotent producers: Redis 8.6.
VERSION_PRODUCERS: Final = 13
#: Written if there are arrays or released stream entries: Redis 8.8.
VERSION_ARRAYS: Final = 14
#: Written if there are set members with expiry times, bitmaps or blessed keys: Redis 8.12.
VERSION_MEMBER_TIMES: Final = 17
#: The highest supported Redis RDB version: Redis 8.12.
VERSION_READ: Final = 17
#: Written for Valkey if hash fields have expiry times: Valkey 9.0.
VERSION_VALKEY: Final = 80
#: The highest supported Valkey RDB version: Valkey 9.2.
VERSION_VALKEY_READ: Final = 81
VERSIONS_VALKEY: Final = (VERSION_VALKEY, VERSION_VALKEY_READ)

# ---- between keys

NO_EVICT: Final = 241  #: the next key is blessed
HASH_TEMPLATE: Final = 242
VALKEY_WRITE: Final = 242  #: a command that ran while the snapshot was sent without a fork
SLOT_IMPORT: Final = 243  #: Valkey: a slot was being imported; Redis: a module's metadata of a key
SLOT_INFO: Final = 244
FUNCTION2: Final = 245
FUNCTION_OLD: Final = 246
MODULE_AUX: Final = 247
IDLE: Final = 248
FREQ: Final = 249
AUX: Final = 250
RESIZEDB: Final = 251
EXPIRE_MS: Final = 252
EXPIRE_SECONDS: Final = 253
SELECTDB: Final = 254
EOF: Final = 255
#: The smallest byte that is an opcode rather than a type.
FIRST_OPCODE: Final = NO_EVICT

# ---- types of values

STRING: Final = 0
LIST: Final = 1
SET: Final = 2
ZSET: Final = 3  #: scores as texts
HASH: Final = 4
ZSET_2: Final = 5  #: scores as doubles
MODULE: Final = 6
MODULE_2: Final = 7
HASH_ZIPMAP: Final = 9
LIST_ZIPLIST: Final = 10
SET_INTSET: Final = 11
ZSET_ZIPLIST: Final = 12
HASH_ZIPLIST: Final = 13
LIST_QUICKLIST: Final = 14  #: nodes are ziplists
STREAM: Final = 15
HASH_LISTPACK: Final = 16
ZSET_LISTPACK: Final = 17
LIST_QUICKLIST_2: Final = 18  #: nodes are listpacks or single elements
STREAM_2: Final = 19  #: with counters
SET_LISTPACK: Final = 20
STREAM_3: Final = 21  #: with the last activity of consumers
HASH_FIELD_TIMES_OLD: Final = 22  #: before Redis 7.4 was released; Valkey 9: its hash with field times
HASH_LISTPACK_TIMES_OLD: Final = 23
VALKEY_PATH_HASH: Final = 23
HASH_FIELD_TIMES: Final = 24
HASH_LISTPACK_TIMES: Final = 25
STREAM_4: Final = 26  #: with idempotent producers
STREAM_5: Final = 27  #: with released entries
ARRAY: Final = 28
HASH_TEMPLATE_PACKED: Final = 29
HASH_TEMPLATE_PACKED_REF: Final = 30
HASH_TEMPLATE_STRINGS: Final = 31
HASH_TEMPLATE_STRINGS_REF: Final = 32
BITMAP: Final = 33
SET_LISTPACK_TIMES: Final = 34
SET_MEMBER_TIMES: Final = 35
GCRA: Final = 36

# ---- lengths: the two highest bits of the first byte, or the whole of it

LENGTH_14: Final = 0x40
LENGTH_32: Final = 0x80
LENGTH_64: Final = 0x81
SPECIAL: Final = 0xC0
INT8: Final = 0xC0
INT16: Final = 0xC1
INT32: Final = 0xC2
LZF: Final = 0xC3

# ---- nodes of a quicklist

PLAIN: Final = 1
PACKED: Final = 2
