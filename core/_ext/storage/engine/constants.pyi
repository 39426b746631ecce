"""The constants of the extensions that Python code needs too, so that each is defined once."""

from typing import Final

KIND_PUT: Final[int]
KIND_DELETE: Final[int]
KIND_POINTER: Final[int]
KIND_RANGE_DELETE: Final[int]
MAX_KEY_BYTES: Final[int]
MAX_VALUE_BYTES: Final[int]
MAX_PARTITIONS: Final[int]
MAX_MEMTABLES: Final[int]
MAX_LEVELS: Final[int]
MAX_READ_KEYS: Final[int]
MAX_READ_BYTES: Final[int]
TIMESTAMP_LOGICAL_BITS: Final[int]
