"""How keys are made is recorded: the method of an index, and a format for each part of an index or primary key.

A key whose recorded format is not today's is outdated: an older release has written it, or the order of a type has
changed with a library. It is kept up in its old format where that is possible, serves no search that it would answer
wrongly (key_ranges.py), and is built again by rebuilt().

Every change of the catalog passes through with_key_formats(), so a frontend only declares tables and indexes.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Column, Index, IndexState, Place, StoredExpression, Table
from phantomdb.query.catalog.sharding import with_shard_prefix
from phantomdb.query.catalog.work import (
    BuildIndex,
    Change,
    ConvertColumn,
    CopyRows,
    DropRange,
    FillColumn,
    MoveRows,
    RebuildIndex,
    RewriteRows,
    RowWork,
)
from phantomdb.query.errors import FeatureNotSupported, UndefinedObject
from phantomdb.query.indexes import quoted_texts, stems
from phantomdb.query.indexes.keys import format_at
from phantomdb.query.indexes.method import expression_of
from phantomdb.query.indexes.registry import check_operator_class, is_built_in, method_named, method_of, structures_for
from phantomdb.query.plans import plan
from phantomdb.query.support.library_contents import has_library
from phantomdb.query.types.registry import is_registered
from phantomdb.query.values import ANY, Kind, Type
from phantomdb.query.values.keys import key_format

_NO_ROWS = StoredExpression("false", plan.FALSE)
_OF_EXCLUSIONS = "intervals"  # the method that keeps them, whichever they name
_OF_PARTS = ("gin", "gist")  # the methods that look into values


# -------------------------------------------------------------------- definitions


def with_key_formats(before: Catalog, change: Change) -> Change:
    """The change, with today's formats and shard prefixes recorded for its new keys. A key whose format the change
    alters, such as by a column's type, is built again."""
    catalog, work = change.catalog, list[RowWork](change.work)
    copied = {item.target for item in work if isinstance(item, CopyRows)}  # their keys are copied as they are
    rewritten = {item.after.id for item in work if isinstance(item, RewriteRows | ConvertColumn)}
    moved = {item.table for item in work if isinstance(item, MoveRows)}
    for number in catalog.objects.differences(before.objects):
        table, old = catalog.get(number), before.get(number)
        if not isinstance(table, Table) or number in copied:
            continue
        old = old if isinstance(old, Table) else None
        if old is None or number in moved or number in rewritten:
            table = with_shard_prefix(catalog, table)
        has_same_key = old is not None and _key_types(old) == _key_types(table)
        formats = table.key_formats if has_same_key else _key_formats(table)
        needs_rewrite = (
            old is not None
            and number not in rewritten
            and (formats, table.shard_prefix) != (old.key_formats, old.shard_prefix)
        )
        is_written_anew = old is None or number in rewritten or needs_rewrite
        earlier = {} if old is None else {index.id: index for index in old.indexes}
        indexes = []
        for index in table.indexes:
            if old is None or index.id not in earlier or not _has_same_types(earlier[index.id], old, index, table):
                wanted = current(index, table)
                if wanted != index and index.id in earlier and not is_written_anew:
                    wanted = _rebuilding(wanted, table, work)
                index = wanted
            indexes.append(index)
        after = replace(_with_key(table, formats) if is_written_anew else table, indexes=tuple(indexes))
        after = quoted_texts.with_todays_texts(stems.with_stemmer(after, old), old)
        if old is not None and needs_rewrite:
            work = [RewriteRows(old, after), *[item for item in work if item != MoveRows(number)]]
        if after != catalog.get(number):
            catalog = catalog.with_object(after)
    return change._replace(catalog=catalog, work=tuple(work))


def check_index(index: Index, table: Table) -> list[str]:
    """The notices for a newly declared index. Raises UndefinedObject if it names an unknown operator class, and what
    current() raises."""
    notices = [notice for part in index.columns if (notice := check_operator_class(index.method, part, table))]
    kept = current(index, table)
    if kept.is_ordered and kept.method != "btree":
        instead = "has no entries" if kept.predicate is _NO_ROWS else "is an ordered one"
        notices.append(f"there is no access method {index.method} for such an index here: the index {instead}")
    return notices


def current(index: Index, table: Table) -> Index:
    """The index as this process would define it. Raises FeatureNotSupported or UndefinedObject if it is declared with
    the method of another package, which cannot keep it."""
    if index.is_exclusion:
        from phantomdb.query.indexes.intervals.declarations import check_exclusion

        check_exclusion(index, table)
    if index.collation and (collated := method_named("collated")) is not None:
        made = collated.key_formats(index, table) or ()
        return replace(index, structure=collated.name, key_formats=made, is_multi_key=False)
    needs_order = index.is_unique or index.ttl_s is not None or any(part.path for part in index.columns)
    if needs_order and not is_built_in(index.method):
        raise FeatureNotSupported(f'access method "{index.method}" does not support unique indexes, expiry or paths')
    for structure in () if needs_order else structures_for(_OF_EXCLUSIONS if index.is_exclusion else index.method):
        method = method_named(structure)
        if method is not None and not is_built_in(index.method):
            method.check(index, table)
        if method is not None and (formats := method.key_formats(index, table)) is not None:
            return replace(index, structure=structure, key_formats=formats, is_multi_key=False)
    if not is_built_in(index.method):
        raise UndefinedObject(f'access method "{index.method}" has no operator class for a part of "{index.name}"')
    ordered = _as_ordered(index, table)
    formats = method_of(ordered, table).key_formats(ordered, table)
    return replace(ordered, key_formats=formats) if formats and ordered.predicate is not _NO_ROWS else ordered


def _as_ordered(index: Index, table: Table) -> Index:
    """The index as an ordered one of stored values. With gin and gist an array has an entry for each element; other
    values, which may be too long for a key, have none."""
    index = replace(index, structure="", key_formats=())
    if index.method not in _OF_PARTS or index.is_exclusion:
        return index
    if any(type_.kind is Kind.ARRAY for type_ in _types(index, table)):
        return replace(index, is_multi_key=True)
    return replace(index, predicate=_NO_ROWS)


def _types(index: Index, table: Table) -> list[Type]:
    return [expression_of(part, table).type for part in index.columns]


def _has_same_types(old_index: Index, old: Table, index: Index, table: Table) -> bool:
    is_untouched = old_index is index and old.columns is table.columns
    return is_untouched or _types(old_index, old) == _types(index, table)


def _key_types(table: Table) -> list[tuple[Place, Type]]:
    places = [place for place in table.key_places if place.column]
    return [(place, ANY if place.path else table.column_by_id(place.column).type) for place in places]


def _key_formats(table: Table) -> tuple[str, ...]:
    """Today's formats for the primary key; none if all its columns stand in it as they are stored."""
    formats = tuple([key_format(type_) for _, type_ in _key_types(table)])
    return formats if any(formats) else ()


def _with_key(table: Table, formats: tuple[str, ...]) -> Table:
    """The table with these formats for its primary key. A record also holds the columns that cannot be read back from
    the key: those with a sort key, and numbers, since equal ones such as 10.5 and 10.50 or 0 and -0 have one key."""
    others = [number for number in table.record_columns if table.has_hidden_key or number not in table.primary_key]
    repeated = [
        place.column
        for position, (place, type_) in enumerate(_key_types(table))
        if place.column in table.primary_key  # those of a shard prefix are among the others
        and (
            format_at(formats, position)
            or type_.kind is Kind.FLOAT
            or (type_.kind is Kind.DECIMAL and not type_.precision)
        )
    ]
    return replace(table, key_formats=formats, record_columns=(*others, *repeated))


def _rebuilding(index: Index, table: Table, work: list[RowWork]) -> Index:
    """Adds the work that replaces the index's entries, and returns the index as it is meanwhile."""
    if index.state is IndexState.PUBLIC and (index.is_unique or index.is_exclusion):
        work.append(RebuildIndex(table.id, index.id))
        return index
    work += [DropRange(index.id), BuildIndex(table.id, index.id)]
    return replace(index, state=IndexState.WRITE_ONLY)


# -------------------------------------------------------------------- outdated keys


def is_outdated(index: Index, table: Table) -> bool:
    """Whether the entries of an index are not in today's format."""
    return _renewed(index, table) != index


def outdated(table: Table) -> Iterator[int]:
    """The ids of a table's outdated keys that this process can build again: its own for the primary key, then those of
    indexes, then STEMS and QUOTED_TEXTS."""
    if not all(is_registered(column.type) for column in table.columns):  # today's formats are unknown
        return
    if table.key_formats != _key_formats(table):
        yield table.id
    for index in table.indexes:
        if index.state is not IndexState.DROPPING and is_outdated(index, table):
            yield index.id
    if stems.has_outdated_stems(table):
        yield stems.STEMS
    if quoted_texts.is_quoted(table):
        yield quoted_texts.QUOTED_TEXTS


def rebuilt(catalog: Catalog, table_id: int, number: int) -> Change:
    """Gives a key that outdated() has named today's format. The work raises UniqueViolation if values that differed are
    equal now."""
    table = catalog.get(table_id)
    if not isinstance(table, Table) or number not in outdated(table):
        return Change(catalog)
    if number == stems.STEMS:
        after = stems.with_marks(replace(table, stemmer=stems.todays_stemmer()), stems.written_columns(table))
        return _computed_again(catalog, after, stems.stemming_indexes(table), stems.generated_columns(table))
    if number == quoted_texts.QUOTED_TEXTS:
        after, generated = replace(table, has_unquoted_texts=True), quoted_texts.generated_columns(table)
        return _computed_again(catalog, after, quoted_texts.indexes_with_texts(table), generated)
    if number == table.id:
        # The rewrite makes all entries anew, which only today's formats allow.
        indexes = tuple([_renewed(index, table) for index in table.indexes])
        after = replace(_with_key(table, _key_formats(table)), indexes=indexes)
        return Change(catalog.with_object(after), (RewriteRows(table, after),))
    work: list[RowWork] = []
    indexes = tuple(
        [_rebuilding(_renewed(index, table), table, work) if index.id == number else index for index in table.indexes]
    )
    return Change(catalog.with_object(replace(table, indexes=indexes)), tuple(work))


def _computed_again(catalog: Catalog, table: Table, stale: list[Index], generated: list[Column]) -> Change:
    """Indexes come first, since a change of a row finds its old entries by computing them."""
    work: list[RowWork] = []
    stale = [index for index in stale if index.state is not IndexState.DROPPING]
    indexes = tuple([_rebuilding(index, table, work) if index in stale else index for index in table.indexes])
    work += [FillColumn(table.id, column.id) for column in generated]
    return Change(catalog.with_object(replace(table, indexes=indexes)), tuple(work))


def _renewed(index: Index, table: Table) -> Index:
    """A stored index in today's format; unchanged if this process lacks its method or one of its operator classes."""
    if not has_library() and not (index.is_ordered and all(map(is_registered, _types(index, table)))):
        return index  # another class or key would stand in for the one that has made its entries
    if not index.is_ordered:
        method = method_named(index.structure)
        formats = None if method is None else method.key_formats(index, table)
        return index if formats is None else replace(index, key_formats=formats)
    if index.predicate == _NO_ROWS and not index.is_unique:
        declared = _as_declared(index, table)
        if declared.method in _OF_PARTS and not (renewed := current(declared, table)).is_ordered:
            return renewed
    return current(index, table)


def _as_declared(index: Index, table: Table) -> Index:
    """The declaration behind an index to which a release has given no entries. Release 799e944 recorded no method, and
    f251e1f none for trigrams, so an index of documents or texts WHERE false counts as an inverted one."""
    types = _types(index, table)
    if index.method != "btree" or not all(type_.kind in (Kind.JSON, Kind.TEXT) for type_ in types):
        return replace(index, predicate=None)
    columns = [
        replace(part, operator_class="gin_trgm_ops") if type_.kind is Kind.TEXT else part
        for part, type_ in zip(index.columns, types, strict=True)
    ]
    return replace(index, predicate=None, method="gin", columns=tuple(columns))
