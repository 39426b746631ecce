"""A query whose rows each group gives by itself, read in parts. Nothing is gathered, so a part may be of any size."""

from __future__ import annotations

from collections.abc import Generator, Sequence
from contextlib import closing
from typing import TYPE_CHECKING

from phantomdb.cluster.fragments.asking import PreparedFragment
from phantomdb.cluster.fragments.messages import Declined
from phantomdb.cluster.fragments.planning import undivided
from phantomdb.cluster.fragments.row_sets import RowCodec
from phantomdb.core.errors import GroupUnavailable, InvalidArgument
from phantomdb.core.storage.sharding.pages import groups_of
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS, HashSlotsMoved
from phantomdb.query.arrow.results import ReceivedRows
from phantomdb.query.result import Result, result_of

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.executors.placement import RowsOf
    from phantomdb.query.planning.slices import Part
    from phantomdb.query.plans import plan
    from phantomdb.query.tables.rows import RowTransaction


def _fragment(query: plan.Query, catalog: Catalog, engine: QueryEngine) -> PreparedFragment | None:
    try:
        whole = undivided(query, catalog, engine) if query.columns else None
        return None if whole is None else PreparedFragment(whole, catalog, engine)
    except (InvalidArgument, RecursionError):  # it cannot be sent
        return None


def groups_with_parts(query: plan.Query, catalog: Catalog, engine: QueryEngine) -> dict[int, int]:
    """Returns the hash slots of each group if the optimized query can be read in their parts, and otherwise nothing."""
    routing = engine.store.engine.routing
    if routing is None:
        return {}
    fragment = _fragment(query, catalog, engine)
    return {} if fragment is None or fragment.value_count == 1 else groups_of(ALL_HASH_SLOTS, routing.router.owners())


def results_of(
    query: plan.Query,
    engine: QueryEngine,
    rows: RowTransaction,
    parameters: Sequence[object],
    rows_of: RowsOf,
    part: Part,
    *,
    is_exact: bool,
) -> Generator[Result]:
    """Yields the rows of a part in pieces, and at least one. Raises GroupUnavailable if it has to be read anew."""
    types = tuple([column.type for column in query.columns])
    row_codec = RowCodec(types)
    yield result_of(query.names, types, [])
    try:
        if (fragment := _fragment(query, rows.catalog, engine)) is None:
            raise Declined
        with closing(fragment.stream(rows, parameters, rows_of, part, is_exact=is_exact)) as pieces:
            for piece in pieces:
                if piece.rows and piece.is_arrow:
                    yield Result(query.names, types, None, ReceivedRows(query.names, types, piece.rows))
                else:
                    decoded = [tuple(row) for data in piece.rows or () for row in row_codec.decode(data)]
                    yield result_of(query.names, types, decoded)
    except (Declined, HashSlotsMoved):
        raise GroupUnavailable(
            "a shard cannot give its part of the query now: it is being split, has a new leader, or is busy; read the "
            "part again, or ask for one partition"
        ) from None
