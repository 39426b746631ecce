"""An index records how its entries are made: the name of its method, and a format for each of its parts.

Every change of the catalog passes through with_key_formats(), so a frontend only declares an index.
"""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import Index, IndexState, StoredExpression, Table
from phantomdb.core.catalog.work import BuildIndex, Change, DropRange, RowWork
from phantomdb.core.errors.statements import FeatureNotSupported, UndefinedObject
from phantomdb.core.indexes.method import IndexMethod, expression_of
from phantomdb.core.indexes.registry import check_operator_class, is_built_in, method_named, structures_for
from phantomdb.core.plans import plan
from phantomdb.core.storage.limits import FORMAT_OF_TYPES
from phantomdb.core.values import Kind, Type

_NO_ROWS = StoredExpression("false", plan.FALSE)
_OF_EXCLUSIONS = "intervals"  # the method that keeps them, whichever they name
_OF_PARTS = ("gin", "gist")  # the methods that look into values


def with_key_formats(before: Catalog, change: Change, allowed_format: int) -> Change:
    """The change, with today's formats recorded in its new indexes. An index whose format the change alters, such as by
    a column's type, is built again. Before a cluster's upgrade is finalized, new indexes get the older form."""
    catalog, work = change.catalog, list[RowWork](change.work)
    for number in catalog.objects.differences(before.objects):
        table, old = catalog.get(number), before.get(number)
        if not isinstance(table, Table) or not table.indexes:
            continue
        earlier = {index.id: index for index in old.indexes} if isinstance(old, Table) else {}
        indexes = []
        for index in table.indexes:
            if index.id not in earlier:
                index = current(index, table) if allowed_format >= FORMAT_OF_TYPES else _as_released(index, table)
            elif (
                not index.is_ordered
                and _types(earlier[index.id], old) != _types(index, table)
                and (wanted := current(index, table)) != index
            ):
                index = replace(wanted, state=IndexState.WRITE_ONLY)
                work += [DropRange(index.id), BuildIndex(table.id, index.id)]
            indexes.append(index)
        if tuple(indexes) != table.indexes:
            catalog = catalog.with_object(replace(table, indexes=tuple(indexes)))
    return change._replace(catalog=catalog, work=tuple(work))


def check_index(index: Index, table: Table) -> list[str]:
    """The notices for a newly declared index. Raises UndefinedObject if it names an unknown operator class, and what
    current() raises."""
    notices = [notice for part in index.columns if (notice := check_operator_class(index.method, part, table))]
    kept = current(index, table)
    if kept.is_ordered and kept.method != "btree":
        form = "has no entries" if kept.predicate is _NO_ROWS else "is an ordered one"
        notices.append(f"there is no access method {index.method} for such an index here: the index {form}")
    return notices


def current(index: Index, table: Table) -> Index:
    """The index as this process would define it. Raises FeatureNotSupported or UndefinedObject if it is declared with
    the method of another package, which cannot keep it."""
    if index.is_exclusion:
        from phantomdb.core.indexes.intervals.declarations import check_exclusion

        check_exclusion(index, table)
    if index.collation and (collated := method_named("collated")) is not None:
        made = collated.key_formats(index, table) or ()
        return replace(index, structure=collated.name, key_formats=made, is_multi_key=False)
    needs_order = index.is_unique or index.ttl_s is not None or any(part.path for part in index.columns)
    if needs_order and not is_built_in(index.method):
        raise FeatureNotSupported(f'access method "{index.method}" does not support unique indexes, expiry or paths')
    for structure in () if needs_order else structures_for(_OF_EXCLUSIONS if index.is_exclusion else index.method):
        method = method_named(structure)
        if method is not None and (formats := _formats(method, index, table)) is not None:
            return replace(index, structure=structure, key_formats=formats, is_multi_key=False)
    if not is_built_in(index.method):
        raise UndefinedObject(f'access method "{index.method}" has no operator class for a part of "{index.name}"')
    return _as_released(index, table)


def _types(index: Index, table: object) -> list[Type]:
    assert isinstance(table, Table)
    return [expression_of(part, table).type for part in index.columns]


def _formats(method: IndexMethod, index: Index, table: Table) -> tuple[str, ...] | None:
    """None: the method lacks an operator class for some part."""
    classes = [part.operator_class for part in method.parts(index, table)]
    if None in classes:
        return None
    return tuple([f"{method.version} {item.name} {item.version}" for item in classes])


def _as_released(index: Index, table: Table) -> Index:
    """The index as an ordered one. With gin and gist an array has an entry for each element; other values, which may be
    too long for a key, have none."""
    index = replace(index, structure="", key_formats=())
    if index.method not in _OF_PARTS or index.is_exclusion:
        return index
    if any(expression_of(part, table).type.kind is Kind.ARRAY for part in index.columns):
        return replace(index, is_multi_key=True)
    return replace(index, predicate=_NO_ROWS)


def is_outdated(index: Index, table: Table) -> bool:
    """Whether the entries of an index are not in today's format."""
    return current(index, table) != index
