"""What tsvector_update_trigger() does to a row. Only a table with such a trigger loads text search."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.query.catalog.objects import Table, Trigger
from phantomdb.query.errors import (
    DatatypeMismatch,
    InvalidParameterValue,
    NullValueNotAllowed,
    UndefinedColumn,
)
from phantomdb.query.library.text_search.configurations import configuration
from phantomdb.query.library.types.text_search.types import REGCONFIG, TSVECTOR
from phantomdb.query.values import TEXT, Type

if TYPE_CHECKING:
    from phantomdb.query.values import Value


class TsvectorUpdate:
    """The arguments of a trigger, checked against its table."""

    def __init__(self, table: Table, trigger: Trigger) -> None:
        target, self._language, *texts = trigger.arguments
        self._target = _position(table, target, TSVECTOR)
        self._language_at = None
        if trigger.built_in == "tsvector_update_trigger_column":
            self._language_at = _position(table, self._language, REGCONFIG)
        elif "." not in self._language:
            raise InvalidParameterValue(
                f'text search configuration name "{self._language}" must be schema-qualified; '
                f"write 'pg_catalog.{self._language}'"
            )
        self._texts = [_position(table, name, TEXT) for name in texts]

    def __call__(self, row: Sequence[Any]) -> list[Value]:
        language = REGCONFIG.data_type.parse(self._language) if self._language_at is None else row[self._language_at]
        if language is None:
            raise NullValueNotAllowed(f'configuration column "{self._language}" must not be null')
        updated, texts = list(row), [row[at] for at in self._texts if row[at] is not None]
        updated[self._target] = configuration(language).tsvector_of_all(texts, gap=0)
        return updated


def _position(table: Table, name: str, wanted: Type) -> int:
    column = table.column(name)
    if column is None:
        raise UndefinedColumn(f'column "{name}" does not exist', column=name, table=table.name)
    if not (column.type.is_text if wanted == TEXT else column.type == wanted):
        raise DatatypeMismatch(f'column "{name}" is not of type {wanted}', column=name, table=table.name)
    return table.columns.index(column)
