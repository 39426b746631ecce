"""pg_indexam_has_property(), pg_index_has_property() and pg_index_column_has_property().

Drivers ask them to rebuild the definition of an index. So the answers are PostgreSQL's for the method that the
definition names, whichever IndexMethod keeps the entries. NULL: there is no such object, or the property is not one
of that kind of object.
"""

from __future__ import annotations

from phantomdb.frontends.sql.functions.object_names import define
from phantomdb.frontends.sql.system import lookup, oids
from phantomdb.frontends.sql.system.members import IndexEntry
from phantomdb.query.values import BOOL, INT, OID, TEXT

# By property, the methods that have it.
_OF_METHODS = {
    "can_order": ("btree",),
    "can_unique": ("btree",),
    "can_multi_col": ("btree", "gist", "gin", "brin"),
    "can_exclude": ("btree", "hash", "gist", "spgist"),
    "can_include": ("btree", "gist", "spgist"),
}
_OF_INDEXES = {
    "clusterable": ("btree", "gist"),
    "index_scan": ("btree", "hash", "gist", "spgist"),
    "bitmap_scan": tuple(oids.METHODS),
    "backward_scan": ("btree", "hash"),
}
_OF_COLUMNS = {
    "orderable": ("btree",),
    "distance_orderable": (),
    "returnable": ("btree",),
    "search_array": ("btree",),
    "search_nulls": ("btree", "gist", "spgist", "brin"),
}
_OF_INCLUDED_COLUMNS = {"orderable": False, "distance_orderable": False, "returnable": True}


def _has(methods_by_property: dict[str, tuple[str, ...]], method: str | None, name: str) -> bool | None:
    methods = methods_by_property.get(name.lower())
    return None if methods is None or method is None else method in methods


def _of_method(number: int, name: str) -> bool | None:
    return _has(_OF_METHODS, next((method for method, oid in oids.METHODS.items() if oid == number), None), name)


def _entry(index: int | str) -> IndexEntry | None:
    return lookup.directory().index(lookup.relation_oid(index) if isinstance(index, str) else index)


def _of_index(relation: int | str, name: str) -> bool | None:
    entry = _entry(relation)
    return _has(_OF_INDEXES, None if entry is None else entry.index.method, name)


def _of_column(relation: int | str, position: int, name: str) -> bool | None:
    if (entry := _entry(relation)) is None:
        return None
    index, name = entry.index, name.lower()
    if not 1 <= position <= len(index.columns) + len(index.included):
        return None
    if position > len(index.columns):
        return _OF_INCLUDED_COLUMNS.get(name)
    column = index.columns[position - 1]
    order = {
        "asc": not column.is_descending,
        "desc": column.is_descending,
        "nulls_first": column.nulls_first,
        "nulls_last": not column.nulls_first,
    }
    return (index.method == "btree" and order[name]) if name in order else _has(_OF_COLUMNS, index.method, name)


define("pg_indexam_has_property", (OID, TEXT), BOOL, _of_method, "whether a method of indexes has a property")
for _index in (OID, TEXT):
    define("pg_index_has_property", (_index, TEXT), BOOL, _of_index, "whether an index has a property")
    define(
        "pg_index_column_has_property",
        (_index, INT, TEXT),
        BOOL,
        _of_column,
        "whether a column of an index has a property",
    )
