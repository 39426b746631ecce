"""Gives today's stems to a column of tsvector that a program or a trigger writes
(query/library/text_search/restemming.py)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import cast

from phantomdb.query._ext.rows.writing import RowUpdate
from phantomdb.query.catalog.objects import Column, Table
from phantomdb.query.indexes.keys import Row
from phantomdb.query.library.text_search.restemming import Restemmed, likeliest_configuration, restemmed
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.tables.statement import RowStatement
from phantomdb.query.tables.work.reading import KEY, RECORD, select, value_of
from phantomdb.query.values import TEXT

SAMPLE_ROWS = 200  # that decide the configuration


def restem(rows: RowTransaction, table: Table, column: Column) -> bool:
    """Returns whether the column has today's stems now. It stays as it is unless each of its values is explained by
    texts of its own row, all in one configuration."""
    layout = rows.layout(table.id)
    outputs = [value_of(column), KEY, RECORD, *[value_of(one) for one in table.columns if one.type.family == TEXT.name]]

    def filled(found: Iterable[Row]) -> Iterator[tuple[bytes, list[str], Row]]:
        for vector, key, record, *texts in found:
            if vector is not None:
                yield cast("bytes", vector), [text for text in texts if isinstance(text, str)], (key, record)

    sample = select(rows, layout, outputs, lambda found: [row[:2] for row in islice(filled(found), SAMPLE_ROWS)])
    if not sample:
        return True
    if column.type.name != "tsvector" or (language := likeliest_configuration(sample)) is None:
        return False

    def renewed(found: Iterable[Row]) -> Iterator[tuple[Restemmed | None, Row]]:
        return ((restemmed(vector, texts, language), place) for vector, texts, place in filled(found))

    def write(found: Iterable[Row]) -> None:
        writer = RowStatement(rows).writer(table.id, is_maintenance=True)
        update = RowUpdate(writer.rules.updating((layout.positions[column.id],)), rows.sequences)
        update.run(writer.core, rows, ((new.vector, *place) for new, place in renewed(found) if new and new.changes))

    if not select(rows, layout, outputs, lambda found: all(new is not None for new, _ in renewed(found))):
        return False
    select(rows, layout, outputs, write)
    return True
