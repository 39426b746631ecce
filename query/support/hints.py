"""The attributes that users see: hints for the names they know from other libraries, and no internals in dir()."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NoReturn

_CURSORS = (
    "phantomdb.dbapi.connect(database) gives a connection with cursors; sql() alone commits each statement, "
    "transaction() several"
)
_EXPIRY = "a table whose rows expire: CREATE INDEX ... WITH (expire_after = '1 hour')"
DATABASE = {
    **dict.fromkeys(("execute", "executescript", "query"), f"sql(text, parameters); {_CURSORS}"),
    **dict.fromkeys(("cursor", "commit", "rollback", "autocommit", "row_factory"), _CURSORS),
    **dict.fromkeys(("get", "set", "put", "delete", "keys", "exists", "incr"), "kv.get(b'a'), kv.put(b'a', b'1')"),
    **dict.fromkeys(("find", "find_one", "insert_one", "insert_many"), "collection(name) has it"),
    **dict.fromkeys(("tables", "table", "get_collection"), "collection(name), or sql('SELECT * FROM name')"),
    "begin": "transaction()",
}
KEY_VALUE = {
    "set": "put(key, value)",
    "mget": "multi_get(keys)",
    "mset": "write(pairs)",
    "keys": "scan()",
    "items": "scan()",
    "exists": "get(key) is not None",
    "setex": _EXPIRY,
    "expire": _EXPIRY,
    **dict.fromkeys(("incr", "decr", "setnx"), "database.run(function), with get_for_update(key) and put(key, value)"),
}
CONNECTION = {
    "executescript": "execute(), which takes several statements",
    **dict.fromkeys(("row_factory", "text_factory"), "cursor.description has names, and dicts() of database.sql()"),
}
RESULT = {
    **dict.fromkeys(("df", "to_df", "to_pandas", "fetchdf"), "pandas()"),
    "pl": "polars()",
    "rowcount": "row_count",
    **dict.fromkeys(("rows", "all", "data"), "fetchall(), or dicts() with names"),
    "first": "fetchone()",
    "description": "names and types",
    "lastrowid": "RETURNING id gives it",
    "fetch_arrow_table": "arrow()",
}


def missing(owner: object, name: str, instead: Mapping[str, str], others: str = "") -> NoReturn:
    """Raises the AttributeError. `others`: the hint for any other public name, such as a collection's."""
    hint = instead.get(name) or ("" if name.startswith("_") else others)
    raise AttributeError(
        f"{type(owner).__name__!r} object has no attribute {name!r}{hint and '; here: ' + hint}", name=name, obj=owner
    )


class Elsewhere:
    """A missing attribute that raises with a hint. It is for classes whose attributes are read for each statement,
    which __getattr__() would slow down."""

    def __init__(self, name: str, instead: Mapping[str, str]) -> None:
        self._name, self._instead = name, instead

    def __get__(self, instance: object, owner: type) -> NoReturn:
        missing(owner if instance is None else instance, self._name, self._instead)

    def __set__(self, instance: object, _value: object) -> NoReturn:
        missing(instance, self._name, self._instead)  # setting it would have no effect


def lead(cls: type, instead: Mapping[str, str]) -> None:
    """Makes each name of `instead` an attribute of `cls` that raises with its hint."""
    for name in instead:
        setattr(cls, name, Elsewhere(name, instead))
    hide(cls, *instead)


def hide(cls: Any, *names: str) -> None:
    """Leaves `names` out of dir() of the instances of `cls`, and so out of completion. It is for attributes that are
    not in the manual, but that too many modules use for an underscore."""
    listed = cls.__dir__
    cls.__dir__ = lambda self: [name for name in listed(self) if name not in names]
