"""All fixed limits of one node's database, and what depends on each.

core/storage/options has the limits that users may choose. Those here are part of the file formats or of the promise to
users, and a test covers each value at its edge. The extensions define those that they enforce.
"""

from __future__ import annotations

from typing import Final

from phantomdb.core._ext.storage import engine as constants

# ---- on disk: the version in the FORMAT file. Databases of a higher version are refused.
FORMAT_OF_TYPES: Final = 5  # the catalog may have new types, and indexes with other methods and keys
FORMAT_OF_DEFINITIONS: Final = 6  # ... definitions that record more of their meaning, such as a locale
FORMAT_OF_LARGE_VALUES: Final = 7  # rows may have tags for values that are stored apart
FORMAT_OF_BACKLOGS: Final = 8  # scheduled backups may have the backlog of consumers
FORMAT_VERSION: Final = FORMAT_OF_BACKLOGS
FORMAT_OF_ROLES: Final = 3  # ... roles, policies, partitions and more
FORMAT_REPLICATED: Final = 2  # of a node that has nothing newer; manifests know no higher one
FORMAT_ALONE: Final = 1  # of a database that was never replicated

# ---- keys and values
KV_PREFIX: Final = 0x6B  # b"k": the keyspace of `db.kv`; other prefixes belong to catalog and tables
# Includes the keyspace prefix. Blocks store prefix sizes in 17 bits, and an entry must fit into a memtable.
MAX_KEY_BYTES: Final = constants.MAX_KEY_BYTES
# A value is read into one Python bytes object; log and memtable store its size in 32 bits.
MAX_VALUE_BYTES: Final = constants.MAX_VALUE_BYTES
# Larger entries get a block of their own; larger values are never stored in a block.
MAX_INLINE_VALUE_BYTES: Final = 32_768

# ---- partitions
# A partition owns a range of hash prefixes, which are the top 16 bits of keys' hashes. Part of the cluster's contract.
# Each partition has its own memtables, which become too small to be useful if there are more.
MAX_PARTITIONS: Final = constants.MAX_PARTITIONS

# ---- memory
# The size of one memtable: room for the longest key with the longest inline value, and some more.
MIN_MEMTABLE_BYTES: Final = 256 << 10
# Arena offsets have 32 bits and count units of 8 bytes.
MAX_MEMTABLE_BYTES: Final = 32 << 30
# Active and immutable memtables of one partition; beyond this, writers wait for a flush.
MAX_MEMTABLES: Final = constants.MAX_MEMTABLES

# ---- transactions
# The reads of a transaction are kept until its commit, which compares them with the writes of others.
MAX_READ_KEYS: Final = constants.MAX_READ_KEYS
MAX_READ_BYTES: Final = constants.MAX_READ_BYTES

# ---- the tree
MIN_BLOCK_BYTES: Final = 512
# Offsets inside a block have 16 bits.
MAX_BLOCK_BYTES: Final = 32_768
MIN_LEVELS: Final = 2  # level 0 and a bottom
MAX_LEVELS: Final = constants.MAX_LEVELS
# Bytes of input, in tables of the target size, that a single merge may read before its work is split.
SUBCOMPACTION_TABLES: Final = 8
# How much of the level after next one table may overlap, in tables of the target size. Moving a table down that
# overlaps more would make its next merge expensive.
GRANDPARENT_TABLES: Final = 25

# ---- what short programs leave; see Background.tidy
# Each opening that writes adds a log segment. With this many that are not full, the log is flushed and released.
SHORT_SEGMENTS: Final = 16
# If an opening has replayed more bytes of entries and large values, it flushes them, so that the next need not.
REPLAY_BYTES: Final = 4 << 20
# A table is small if this many of its size fit into one of the target size.
SMALL_TABLE_PARTS: Final = 16
# This many small tables side by side are merged at an opening.
SMALL_TABLES: Final = 8
# Each opening that writes a large value adds a value file. It is small if this many of its size fit into a full one.
SMALL_VALUE_FILE_PARTS: Final = 64
# This many small value files are merged at an opening,
SMALL_VALUE_FILES: Final = 16
# if the tables that point into them, which must be rewritten, take no more than this many of the target size.
REPOINTED_TABLES: Final = 4

# ---- waste that is not worth a rewrite: up to one part in so many
VALUE_WASTE_PARTS: Final = 2  # of a value file
REPLICA_VALUE_WASTE_PARTS: Final = 3  # on a node, where a split leaves half of every value file dead
RESTING_WASTE_PARTS: Final = 16  # of the value files and tables of a replica at rest
# Value files are collected in this many rounds, of at least so many files. Until a round ends, its values are there
# twice; and each round rewrites the tables that point to them.
COLLECTION_ROUNDS: Final = 8
COLLECTED_FILES_MIN: Final = 16
# What one delete may free of large values: a prepared transaction is stored in values of about this size.
DELETED_VALUE_BYTES: Final = 1 << 20
# The log segment of a replica at rest, and the large values that its memtables may keep.
RESTING_BYTES: Final = 64 << 10
# Memtables are flushed early if their writes may have made this many bytes obsolete; on a full disk, RESTING_BYTES.
OBSOLETE_BYTES: Final = 4 << 20
# The segments that a log keeps for nodes that lag, while lack of room makes them short (reserve.py).
KEPT_SHORT_SEGMENTS: Final = 4

# ---- back-pressure
# The write rate just before the stop, as seconds per MiB. Any disk can catch up with 2 MiB/s.
MAX_DELAY_S_PER_MB: Final = 0.5
# Bytes awaiting compaction, as multiples of what level 0 brings at a time: writers first slow down, then stop.
PENDING_SLOWDOWN_FACTOR: Final = 512
PENDING_STOP_FACTOR: Final = 2048

# ---- the manifest
# Size of one record; a snapshot of about 150 thousand tables. A larger one in a file is damage.
MAX_MANIFEST_RECORD_BYTES: Final = 64 << 20
# A snapshot replaces a manifest that exceeds this and is over four times as large as its first record. Each opening
# reads all of it, a hundred edits in 2 ms.
MANIFEST_ROLL_BYTES: Final = 32 << 10
# Numbers (files, timestamps, sizes) are unsigned 64-bit integers everywhere on disk.
MAX_U64: Final = (1 << 64) - 1
