"""Keys of the catalog's rows. All are under one prefix of the store; numbers are big-endian, so keys are in order of
ids.

    v              version of the catalog            o | id     an object          (storage.py)
    n | id         counter                           s | id     statistics of a table
    u | table id   the table needs maintenance            b | index  progress of its build       (query/tables)
    r | id         a new random value whenever a cluster sets this counter                  (sequences.py)
    p | id         the counter that the last RESTART of this sequence has made             (sequences.py)
    f | id         field types that GraphQL shows of a collection
    g | id         a database's grants on types and languages                               (storage.py)
    x | id         EXECUTE on this function was revoked from PUBLIC                         (storage.py)
    m | id         what the names in an object's definitions mean                           (storage.py)
    e | name       a user of this name was dropped or renamed, or has lost LOGIN             (storage.py)
    k | id | name  a consumer of changes in this database                        (core/storage/consumers.py)
    d | token      the version that an open transaction has made; deleted before its commit    (storage.py)

Rows of tables and entries of indexes have another prefix, followed by the id (query/tables/layout.py).
"""

from __future__ import annotations

from typing import Final

CATALOG_PREFIX: Final = 0x63  # b"c"
ROWS_PREFIX: Final = 0x74  # b"t"

VERSION_KEY: Final = b"v"
OBJECTS: Final = b"o"
STATISTICS: Final = b"s"
COUNTERS: Final = b"n"
RESTARTS: Final = b"r"
RESTART_COUNTERS: Final = b"p"
MAINTENANCE: Final = b"u"
SHOWN_FIELDS: Final = b"f"
USAGES: Final = b"g"
REVOKED: Final = b"x"
MEANINGS: Final = b"m"
DROPPED_USERS: Final = b"e"
DRAFTS: Final = b"d"
CONSUMERS: Final = b"k"

ID_BYTES: Final = 4
LARGE_VALUES: Final = 1 << 31  # no object has such an id: added to a table's, it gives that of its large values


def object_key(number: int) -> bytes:
    return OBJECTS + number.to_bytes(ID_BYTES, "big")


def statistics_key(table: int) -> bytes:
    return STATISTICS + table.to_bytes(ID_BYTES, "big")


def shown_fields_key(table: int) -> bytes:
    return SHOWN_FIELDS + table.to_bytes(ID_BYTES, "big")


def counter_key(number: int) -> bytes:
    return COUNTERS + number.to_bytes(ID_BYTES, "big")


def restart_key(number: int) -> bytes:
    return RESTARTS + number.to_bytes(ID_BYTES, "big")


def restart_counter_key(sequence: int) -> bytes:
    return RESTART_COUNTERS + sequence.to_bytes(ID_BYTES, "big")


def usages_key(database: int) -> bytes:
    return USAGES + database.to_bytes(ID_BYTES, "big")


def revoked_key(function: int) -> bytes:
    return REVOKED + function.to_bytes(ID_BYTES, "big")


def meanings_key(number: int) -> bytes:
    return MEANINGS + number.to_bytes(ID_BYTES, "big")


def maintenance_key(table: int) -> bytes:
    return MAINTENANCE + table.to_bytes(ID_BYTES, "big")


def draft_key(token: bytes) -> bytes:
    return DRAFTS + token


def consumer_range(database: int) -> tuple[bytes, bytes]:
    """The range of the keys of a database's consumers."""
    return CONSUMERS + id_prefix(database), CONSUMERS + id_prefix(database + 1)


def after(kind: bytes) -> bytes:
    """The end of the range of rows of a kind."""
    return bytes((kind[0] + 1,))


def id_prefix(number: int) -> bytes:
    """The common prefix of all keys of a table or index."""
    return number.to_bytes(ID_BYTES, "big")


def id_range(number: int) -> tuple[bytes, bytes]:
    """The range of all keys of a table or index."""
    return id_prefix(number), id_prefix(number + 1)
