"""The options of collections, and the views over them, as functions of the catalog."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.query.catalog import names
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Cap, Index, IndexState, PipelineView, Table
from phantomdb.query.catalog.work import Change, DropRange, RebuildIndex
from phantomdb.query.errors import FeatureNotSupported, InvalidDefinition


def set_validation(catalog: Catalog, table: int, level: str, action: str) -> Change:
    """Says which writes the validator concerns, and what it does to them: see Table."""
    return Change(
        catalog.with_object(replace(_collection(catalog, table), validation_level=level, validation_action=action))
    )


def set_cap(catalog: Catalog, table: int, size: int, count: int) -> Change:
    """Caps a collection, or changes its limits. If it was not capped and has documents, the caller adds them to its log
    (query/tables/capped.py). Raises as require_cappable()."""
    of = _collection(catalog, table)
    capped = replace(of, cap=Cap(catalog.new_id() if of.cap is None else of.cap.log, size, count))
    require_cappable(capped)
    return Change(catalog.with_object(capped))


def require_cappable(table: Table) -> None:
    """Raises FeatureNotSupported if a capped collection has a feature that would move or remove documents without its
    log knowing."""
    for is_used, what in (
        (table.spread_by, "be sharded"),
        (table.foreign_keys, "have a foreign key"),
        (any(index.ttl_s is not None for index in table.indexes), "have an index with a time to live"),
    ):
        if is_used and table.cap is not None:
            raise FeatureNotSupported(f'the capped collection "{table.name}" cannot {what}', table=table.name)


def replace_index(catalog: Catalog, table: int, index: Index) -> Change:
    """Replaces the index of the same id. One that becomes unique, or ceases to be, has other entries: it is built anew
    inside the transaction, under a new id. Its work may raise UniqueViolation."""
    of = _collection(catalog, table)
    old = next(other for other in of.indexes if other.id == index.id)
    work: tuple[DropRange | RebuildIndex, ...] = ()
    if old.is_unique != index.is_unique:
        index = replace(index, id=catalog.new_id(), state=IndexState.WRITE_ONLY)
        work = DropRange(old.id), RebuildIndex(of.id, index.id)
    indexes = tuple([index if other is old else other for other in of.indexes])
    return Change(catalog.with_object(replace(of, indexes=indexes)), work)


def create_pipeline_view(
    catalog: Catalog, schema: int, name: str, source: str, pipeline: bytes, collation: str
) -> Change:
    """Raises DuplicateTable if the name is taken."""
    view = PipelineView(catalog.new_id(), schema, names.checked(name), source, pipeline, collation)
    return Change(catalog.with_object(view), created=view.id)


def _collection(catalog: Catalog, table: int) -> Table:
    of = catalog.table(table)
    if not of.is_flexible:
        raise InvalidDefinition(f'table "{of.name}" is not a collection', table=of.name)
    return of
