"""The names of indexes, as users see them and as the catalog stores them.

    create_index([("city", 1), ("age", -1)], unique=True)      index "city_1_age_-1", kept as "person.city_1_age_-1"

The catalog needs names that are unique in a schema, MongoDB only in a collection: so the name of the collection comes
first. A generated name that would be too long is stored as a hash, and generated again from the keys.
"""

from __future__ import annotations

from binascii import crc32
from typing import Any

from phantomdb.frontends.document.errors import CannotCreateIndex
from phantomdb.plugin import MAX_NAME_BYTES, Table

ID_INDEX = "_id_"
_LONG = ".~"  # precedes the hash of a name that was too long


def generated_name(keys: list[tuple[str, Any]]) -> str:
    return "_".join(f"{path}_{direction}" for path, direction in keys)


def stored_name(collection: str, name: str, keys: list[tuple[str, object]]) -> str:
    """The name in the catalog. Raises CannotCreateIndex if it is too long."""
    whole = f"{collection}.{name}"
    if len(whole.encode()) <= MAX_NAME_BYTES:
        return whole
    if name != generated_name(keys):
        raise CannotCreateIndex(
            f"the index name {name!r} is too long: with the collection's name it has more than {MAX_NAME_BYTES} bytes"
        )
    return f"{collection.encode()[:40].decode(errors='ignore')}{_LONG}{crc32(name.encode()):08x}"


def shown_name(table: Table, name: str, keys: list[tuple[str, int]]) -> str:
    """The name that users see."""
    if _LONG in name:
        return generated_name(keys)
    return name.removeprefix(f"{table.name}.")
