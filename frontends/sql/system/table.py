"""Virtual tables: their definitions, and the functions that compute their rows.

    @table("pg_catalog.pg_sequence", "seqrelid oid, seqstart bigint, seqcycle bool=f", keys=own("seqrelid"))
    def _sequences(context):
        for _, item in context.selected.all(Sequence):
            yield {"seqrelid": oid(item.id), "seqstart": item.start}

A row names only some columns; the others get the value after `=` in the definition, or NULL. A value
that is costly may be given as a function without arguments, which is called if the query reads the column.

Most rows belong to an object of a schema. The value of a key column tells to which, so a query that asks for that value
gets the rows of these objects alone: `context.selected` has no others.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from itertools import compress, count
from operator import attrgetter, itemgetter
from typing import Any

from mmh3 import hash_bytes
from msgspec import Struct
from msgspec.structs import replace

from phantomdb.frontends.sql.system.objects import Directory, Selection, directory
from phantomdb.frontends.sql.system.oids import SYSTEM_TABLES, hashed_oid
from phantomdb.frontends.sql.system.types import COLUMN_TYPES
from phantomdb.query.catalog.catalog import VERSION_RANDOM_BITS, Catalog
from phantomdb.query.catalog.objects import Column, Table
from phantomdb.query.catalog.rights import require_connect
from phantomdb.query.catalog.virtual import Values, grouped
from phantomdb.query.values import OID, Kind, Type, Value

CTID, XMIN = -1, -2  # the positions of these system columns


class VirtualContext(Struct, frozen=True):
    """What the rows are computed from: the catalog as the statement sees it, the name of the session's database, and
    the columns shown for a table (for a collection, its known fields). `selection`: None for all objects."""

    catalog: Catalog
    database: str
    user: str = "phantomdb"
    columns: Callable[[Table], Sequence[Column]] = attrgetter("columns")
    selection: Selection | None = None

    @property
    def directory(self) -> Directory:
        require_connect(self.catalog, self.database)
        return directory(self.catalog, self.database)

    @property
    def selected(self) -> Selection:
        """The objects whose rows are wanted."""
        return self.selection or self.directory.everything


Row = Mapping[str, Any]
_Maker = Callable[[VirtualContext], Iterable[Row]]
Keys = dict[str, Callable[[Directory, Any], Collection[int]]]  # by column: from its value to the ids of objects


def own(columns: str) -> Keys:
    """Columns with the oid or name of the object that the row belongs to, or of a part of it. The best comes first."""
    return dict.fromkeys(columns.split(), Directory.owners)


def referring(columns: str) -> Keys:
    """Columns with the oid or name of a relation that the row's object uses: as a foreign key, view or partition."""
    return dict.fromkeys(columns.split(), lambda found, value: found.with_dependents(found.owners(value)))


class CommonRows:
    """The rows of one table that belong to no object, such as those of built-in types. Whoever makes them keeps the
    instance while they are current, and with it their tuples and indexes."""

    def __init__(self, rows: Iterable[Row]) -> None:
        self.rows = list(rows)
        self._values: list[Values] | None = None
        self._indexes: dict[int, dict[Value, list[Values]]] = {}

    def all(self, of: VirtualTable) -> list[Values]:
        if self._values is None:
            self._values = list(map(of.values, self.rows))
        return self._values

    def where(self, of: VirtualTable, position: int, value: Value) -> Sequence[Values]:
        if position not in self._indexes:
            self._indexes[position] = grouped(self.all(of), position)
        return self._indexes[position].get(value, ())


class VirtualTable(Struct, frozen=True):
    """A system table, whose rows are computed when it is read. `name`: with its schema. `defaults`: of each column.
    `is_kept`: the rows of an object are kept until it changes. Then each value that depends on the session, or on more
    than the object and those it uses, must be a function."""

    name: str
    columns: tuple[tuple[str, Type], ...]
    defaults: dict[str, Value]
    make: _Maker
    keys: Keys = {}
    common: Callable[[Directory], CommonRows] | None = None
    is_kept: bool = False

    @property
    def oid(self) -> int:
        return SYSTEM_TABLES.get(self.name.removeprefix("pg_catalog.")) or hashed_oid(self.name)

    @property
    def is_catalog(self) -> bool:
        """Whether PostgreSQL has this relation as a table, and so has system columns. The others are views."""
        return self.name.removeprefix("pg_catalog.") in SYSTEM_TABLES

    def values(self, row: Row) -> Values:
        whole = {**self.defaults, **row}
        assert len(whole) == len(self.defaults), row.keys() - self.defaults.keys()
        return tuple(whole.values())

    def rows(self, context: VirtualContext, positions: Sequence[int] | None = None) -> list[Values]:
        """A tuple for each row, with the values of the columns at `positions`, or of all."""
        positions = range(len(self.columns)) if positions is None else positions
        common = [] if self.common is None else self.common(context.directory).all(self)
        return [*self._read(context, common, positions, has_functions=False), *self._of_objects(context, positions)]

    def rows_by_key(
        self, context: VirtualContext, positions: Sequence[int], key: int, values: Collection[int | str]
    ) -> list[Values]:
        """At least the rows that have one of the values in the key column at the position `key`."""
        found, find = context.directory, self.keys[self.columns[key][0]]
        numbers = {number for value in values for number in find(found, value)}
        rows = self._of_objects(replace(context, selection=found.select(numbers)), positions) if numbers else []
        # an oid is that of an object or of something common, but both may have one name
        others = [value for value in values if self.common and (isinstance(value, str) or not found.owners(value))]
        if self.common is None or not others:
            return rows
        common = [row for value in others for row in self.common(found).where(self, key, value)]
        return [*self._read(context, common, positions, has_functions=False), *rows]

    def _of_objects(self, context: VirtualContext, positions: Sequence[int]) -> list[Values]:
        if not self.is_kept:
            return self._read(context, map(self.values, self.make(context)), positions)
        rows: list[Values] = []
        wanted, pick = frozenset(positions), _picker(positions)
        for pair in context.selected.members:
            member = pair[1]
            kept, computed = member.kept.get(self.name, (None, wanted))
            if kept is None or not computed.isdisjoint(wanted):
                made = list(map(self.values, self.make(replace(context, selection=Selection([pair])))))
                rows += self._read(context, made, positions)
                # The columns of a collection follow its documents, and the comment of a sharded table its reader.
                item = member.item
                if kept is None and not (isinstance(item, Table) and (item.is_flexible or item.spread_by)):
                    member.kept[self.name] = _without_functions(made)
            else:
                rows += map(pick, kept)
        return rows

    def _read(
        self, context: VirtualContext, rows: Iterable[Values], positions: Sequence[int], *, has_functions: bool = True
    ) -> list[Values]:
        if min(positions, default=0) < 0:
            rows = [(*row, changes_of(context.catalog), _address(row) if CTID in positions else None) for row in rows]
        picked = map(_picker(positions), rows)
        if not has_functions:
            return list(picked)
        return [_computed(row) if any(map(callable, row)) else row for row in picked]


def changes_of(catalog: Catalog) -> int:
    """The xmin of all rows. Tools compare it to find what has changed, so it grows with each change of the catalog."""
    return (catalog.version >> VERSION_RANDOM_BITS) + 1


def _picker(positions: Sequence[int]) -> Callable[[Values], Values]:
    if len(positions) > 1:
        return itemgetter(*positions)
    return itemgetter(slice(positions[0], positions[0] + 1 or None) if positions else slice(0))


def _computed(row: Values) -> Values:
    return tuple([value() if callable(value) else value for value in row])


def _without_functions(rows: list[Values]) -> tuple[list[Values], frozenset[int]]:
    """(the rows, the positions that cannot be read from them). The functions would keep their catalog in memory."""
    computed = {position for row in rows for position in compress(count(), map(callable, row))}
    if computed:
        blanks = dict.fromkeys(computed)  # get() gives None at these positions, and elsewhere the row's value
        rows = [tuple(map(blanks.get, count(), row)) for row in rows]
    return rows, frozenset({*computed, CTID, XMIN})


def _address(row: Values) -> bytes:
    return hash_bytes(repr([value for value in row if not callable(value)]).encode())[:8]


TABLES: dict[str, VirtualTable] = {}


def table(
    name: str,
    definition: str,
    *,
    keys: Keys | None = None,
    common: Callable[[Directory], CommonRows] | None = None,
    is_kept: bool = False,
) -> Callable[[_Maker], _Maker]:
    """Turns a function that returns rows into a virtual table. With `keys` these are the rows of the selected objects,
    and `common` gives any others. In information_schema `text` means varchar, the base of the standard's domains."""
    columns: list[tuple[str, Type]] = []
    defaults: dict[str, Value] = {}
    for item in definition.split(","):
        words, has_default, default = item.partition("=")
        column, type_name = words.split()
        is_standard_text = type_name == "text" and name.startswith("information_schema.")
        type_ = COLUMN_TYPES["varchar" if is_standard_text else type_name]
        columns.append((column, type_))
        defaults[column] = _constant(default.strip(), held_as(type_)) if has_default else None
    assert defaults.keys() >= (keys or {}).keys(), name

    def register(make: _Maker) -> _Maker:
        TABLES[name] = VirtualTable(name, tuple(columns), defaults, make, keys or {}, common, is_kept)
        return make

    return register


def empty(name: str, definition: str) -> None:
    """A table that is always empty here."""
    table(name, definition)(lambda _context: ())


def held_as(type_: Type) -> Type:
    """The type of a column's values in the rows. A regproc is the oid, since functions may share a name."""
    return OID if type_.name == "regproc" else type_


def _constant(text: str, type_: Type) -> Value:
    if type_.kind is Kind.BOOL:
        return text == "t"
    if type_.kind is Kind.INT:
        return int(text)
    return float(text) if type_.kind is Kind.FLOAT else text
