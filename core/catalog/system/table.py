"""Virtual tables: their definitions, and the functions that compute their rows.

    @table("pg_catalog.pg_am", "oid oid, amname name, amhandler text=-, amtype char=i")
    def _access_methods(context): yield {"oid": 403, "amname": "btree"}

A row names only some columns; the others get the value after `=` in the definition, or NULL. A value
that is costly may be given as a function without arguments, which is called if the query reads the column.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from operator import attrgetter
from typing import Any

from msgspec import Struct

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import Column, Table
from phantomdb.core.catalog.system.objects import Directory, directory
from phantomdb.core.catalog.system.oids import SYSTEM_TABLES, hashed_oid
from phantomdb.core.catalog.system.types import COLUMN_TYPES
from phantomdb.core.values import Kind, Type, Value


class VirtualContext(Struct, frozen=True):
    """What the rows are computed from: the catalog as the statement sees it, the name of the session's database, and
    the columns shown for a table (for a collection, its known fields)."""

    catalog: Catalog
    database: str
    user: str = "phantomdb"
    columns: Callable[[Table], Sequence[Column]] = attrgetter("columns")

    @property
    def directory(self) -> Directory:
        return directory(self.catalog, self.database)


Row = Mapping[str, Any]
_Maker = Callable[[VirtualContext], Iterable[Row]]


class VirtualTable(Struct, frozen=True):
    """`name`: with its schema. `defaults`: of each column."""

    name: str
    columns: tuple[tuple[str, Type], ...]
    defaults: dict[str, Value]
    make: _Maker

    @property
    def oid(self) -> int:
        return SYSTEM_TABLES.get(self.name.removeprefix("pg_catalog.")) or hashed_oid(self.name)

    def rows(self, context: VirtualContext, positions: Sequence[int] | None = None) -> Iterator[tuple[Value, ...]]:
        """A tuple for each row, with the values of the columns at `positions`, or of all."""
        every = list(self.defaults.items())
        wanted = every if positions is None else [every[position] for position in positions]
        for row in self.make(context):
            assert positions is not None or row.keys() <= self.defaults.keys(), row.keys() - self.defaults.keys()
            yield tuple([value() if callable(value := row.get(name, default)) else value for name, default in wanted])


TABLES: dict[str, VirtualTable] = {}


def table(name: str, definition: str) -> Callable[[_Maker], _Maker]:
    """Turns a function that returns rows into a virtual table."""
    columns: list[tuple[str, Type]] = []
    defaults: dict[str, Value] = {}
    for item in definition.split(","):
        words, has_default, default = item.partition("=")
        column, type_name = words.split()
        type_ = COLUMN_TYPES[type_name]
        columns.append((column, type_))
        defaults[column] = _constant(default.strip(), type_) if has_default else None

    def register(make: _Maker) -> _Maker:
        TABLES[name] = VirtualTable(name, tuple(columns), defaults, make)
        return make

    return register


def empty(name: str, definition: str) -> None:
    """A table that is always empty here."""
    table(name, definition)(lambda _context: ())


def _constant(text: str, type_: Type) -> Value:
    if type_.kind is Kind.BOOL:
        return text == "t"
    if type_.kind is Kind.INT:
        return int(text)
    return float(text) if type_.kind is Kind.FLOAT else text
