"""Creates and changes views. pipelines.py reads them.

A view has no rights of its own: whoever reads it reads the collections below it, under their grants and policies.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.document import values
from phantomdb.frontends.document.commands.arguments import collection_name
from phantomdb.frontends.document.errors import (
    BadValue,
    GraphContainsCycle,
    InvalidNamespace,
    OptionNotSupportedOnView,
    ViewDepthLimitExceeded,
)
from phantomdb.frontends.document.pipelines import VIEW_DEPTH_MAX, Aggregation
from phantomdb.frontends.document.stages.base import LAST_ONLY, Pipeline, check_stages
from phantomdb.frontends.document.storage import names
from phantomdb.plugin import Definitions, Table

if TYPE_CHECKING:
    from phantomdb.plugin import Catalog, PipelineView, RowTransaction, Session


def checked_source(value: object) -> str:
    if value == "":
        raise BadValue("'viewOn' cannot be empty")
    return collection_name(value)


def create(session: Session, rows: RowTransaction, name: str, source: str, pipeline: Pipeline, locale: str) -> None:
    schema, encoded = names.schema_to_create_in(session, rows.catalog), _encoded(session, source, pipeline, locale)
    Definitions(session, rows, check=partial(_check, session)).create_view(schema, name, source, encoded, locale)


def change(session: Session, rows: RowTransaction, view: PipelineView, source: str, pipeline: Pipeline) -> None:
    new = replace(view, source=source, pipeline=_encoded(session, source, pipeline, view.collation))
    Definitions(session, rows, check=partial(_check, session)).replace_view(new)


def is_listed(session: Session, catalog: Catalog, view: PipelineView) -> bool:
    """Whether the session is told of the collection below the view, and so of the view."""
    if session.identity.limited_rights(catalog) is None:
        return True
    for _ in range(VIEW_DEPTH_MAX):
        if (below := names.find_view(session, catalog, view.source)) is None:
            table = catalog.find(names.schemas(session, catalog), view.source)
            return isinstance(table, Table) and names.is_listed(session, catalog, table)
        view = below
    return False


def _encoded(session: Session, source: str, pipeline: Pipeline, locale: str) -> bytes:
    """A pipeline as the catalog stores it. Raises the errors of pipelines."""
    check_stages(pipeline)
    for position, stage in enumerate(pipeline):
        if (name := next(iter(stage))) in (*LAST_ONLY, "$changeStream"):
            raise OptionNotSupportedOnView(f"The stage {name} in location {position} cannot be used in a view")
        if name == "$documents":
            raise InvalidNamespace("'$documents' can only be run with {aggregate: 1}, and not in a view")
    Aggregation(session, source, pipeline, None, None, locale)
    return values.encode(pipeline)


def _check(session: Session, catalog: Catalog) -> None:
    """Raises an error if a view reads itself, a view of another collation, or too deep a pile of views."""
    depths: dict[str, int] = {}

    def depth_of(view: PipelineView, above: tuple[str, ...]) -> int:
        if view.name in above:
            raise GraphContainsCycle(f"View cycle detected: {' => '.join([*above, view.name])}")
        if view.name not in depths and len(above) < VIEW_DEPTH_MAX:
            read = [view.source, *_collections_in(names.pipeline_of(view))]
            below = [other for name in read if (other := names.find_view(session, catalog, name)) is not None]
            for other in below:
                if other.collation != view.collation:
                    raise OptionNotSupportedOnView(f"View {view.name} has conflicting collation with view {other.name}")
            depths[view.name] = 1 + max((depth_of(other, (*above, view.name)) for other in below), default=0)
        if depths.get(view.name, VIEW_DEPTH_MAX) >= VIEW_DEPTH_MAX:
            raise ViewDepthLimitExceeded
        return depths[view.name]

    for schema in names.schemas(session, catalog):
        for view in catalog.pipeline_views(schema):
            depth_of(view, ())


def _collections_in(pipeline: Pipeline) -> Iterator[str]:
    """The names of the other collections that a valid pipeline reads."""
    for stage in pipeline:
        ((name, argument),) = stage.items()
        if name == "$unionWith" and isinstance(argument, str):
            yield argument
        elif name == "$facet":
            yield from (other for part in argument.values() for other in _collections_in(part))
        elif name in ("$lookup", "$graphLookup", "$unionWith") and isinstance(argument, Mapping):
            yield from filter(None, [argument.get("from") or argument.get("coll")])
            yield from _collections_in(argument.get("pipeline") or ())
