"""Sizes of tables and values: pg_total_relation_size('item'), pg_size_pretty(1234567).

The bytes of a table are estimated from a sample of its rows, before compression.
"""

from __future__ import annotations

from collections.abc import Callable
from decimal import Decimal

from phantomdb.frontends.sql.system import lookup
from phantomdb.frontends.sql.system.ownership import current_rights
from phantomdb.query import context
from phantomdb.query._ext.values import cast_to_integer
from phantomdb.query.catalog.objects import Database, Table
from phantomdb.query.catalog.rights import denied
from phantomdb.query.errors import InvalidParameterValue, UndefinedDatabase
from phantomdb.query.functions.numbers.long_numbers import to_decimal, to_int
from phantomdb.query.functions.registry import Like, Volatility, scalar
from phantomdb.query.support.pattern import pattern
from phantomdb.query.types import user_oids
from phantomdb.query.values import BIGINT, INT, NUMERIC, TEXT, Type
from phantomdb.query.values.numbers import EXACT, read_numeric

ENTRY_BYTES = 24  # about the size of an index entry
# (unit, limit of the sizes shown in it, base 2 logarithm of the unit in bytes)
_UNITS = (
    ("bytes", 10 * 1024, 0),
    ("kB", 20 * 1024 - 1, 10),
    ("MB", 20 * 1024 - 1, 20),
    ("GB", 20 * 1024 - 1, 30),
    ("TB", 20 * 1024 - 1, 40),
    ("PB", 20 * 1024 - 1, 50),
)
_SIZE = pattern(r"\s*([-+]?(?:\d++\.?\d*+|\.\d+)(?:[eE][-+]?\d+)?)\s*+([A-Za-z]*)\s*")


def _bytes(table: Table) -> tuple[int, int]:
    """(bytes of the rows, bytes of the indexes)"""
    if current_rights(lookup.catalog()).hides_statistics_of(table):
        raise denied(table)
    return _estimate(table)


def _estimate(table: Table) -> tuple[int, int]:
    measure = context.current().measure
    if measure is None:
        return 0, 0
    rows, size = measure(table)
    return int(rows * size), int(rows) * ENTRY_BYTES * len(table.stored_indexes)


def _measured(choose: Callable[[int, int], int]) -> Callable[[int], int | None]:
    def python(oid: int) -> int | None:
        entry = lookup.relation(oid)
        if isinstance(entry, Table):
            return choose(*_bytes(entry))
        if entry is None and (index := lookup.directory().index(oid)) is not None:
            table = lookup.catalog().get(index.table.id)  # the rows themselves are the index of the primary key
            return (
                choose(_bytes(table)[1] // len(table.stored_indexes), 0)
                if isinstance(table, Table) and index.index.id
                else 0
            )
        return None if entry is None and oid not in lookup.system_relations() else 0

    return python


def _of_name(python: Callable[[int], int | None]) -> Callable[[str], int | None]:
    return lambda name: python(lookup.relation_oid(name))


def _of_fork(relation: int | str, fork: str) -> int | None:
    if fork not in ("main", "fsm", "vm", "init"):
        raise InvalidParameterValue(f'invalid fork name "{fork}"; there are main, fsm, vm and init')
    return _measured(lambda rows, _indexes: rows if fork == "main" else 0)(lookup.relation_oid(str(relation)))


def _database(named: int | str) -> int | None:
    """pg_database_size(). Returns None for another database whose size is hidden from the role, so that a list of all
    databases does not fail."""
    catalog = lookup.catalog()
    database = catalog.database_meant(named) if isinstance(named, str) else catalog.get(user_oids.id_of(named))
    if not isinstance(database, Database):
        if isinstance(named, str):
            raise UndefinedDatabase(f'database "{named}" does not exist')
        return None
    tables = [table for schema in catalog.schemas(database.id) for table in catalog.tables(schema.id)]
    rights = current_rights(catalog)
    if "pg_read_all_stats" not in rights.names and (hidden := next(filter(rights.hides_statistics_of, tables), None)):
        if database == lookup.directory().database:
            raise denied(hidden)
        return None
    return sum(sum(_estimate(table)) for table in tables)


def _tablespace(_named: int | str) -> int:
    return sum(_database(database.name) or 0 for database in lookup.catalog().databases())


for _name, _choose, _summary in (
    ("pg_relation_size", lambda rows, _indexes: rows, "the estimated size of a table's rows in bytes"),
    ("pg_table_size", lambda rows, _indexes: rows, "the estimated size of a table's rows in bytes"),
    ("pg_indexes_size", lambda _rows, indexes: indexes, "the estimated size of a table's indexes in bytes"),
    (
        "pg_total_relation_size",
        lambda rows, indexes: rows + indexes,
        "the estimated size of a table with its indexes in bytes",
    ),
):
    _python = _measured(_choose)
    scalar(_name, (BIGINT,), BIGINT, _python, None, _summary, volatility=Volatility.VOLATILE, is_harmless=True)
    scalar(
        _name,
        (TEXT,),
        BIGINT,
        _of_name(_python),
        None,
        _summary,
        volatility=Volatility.VOLATILE,
        is_harmless=True,
        names_relation=True,
    )
for _type in (TEXT, BIGINT):
    scalar(
        "pg_relation_size",
        (_type, TEXT),
        BIGINT,
        _of_fork,
        None,
        "the same for the fork main; fsm, vm and init have no bytes",
        volatility=Volatility.VOLATILE,
    )
    scalar(
        "pg_database_size",
        (_type,),
        BIGINT,
        _database,
        None,
        "the estimated size of all tables in bytes",
        volatility=Volatility.VOLATILE,
        is_harmless=True,
    )
    scalar(
        "pg_tablespace_size",
        (_type,),
        BIGINT,
        _tablespace,
        None,
        "the sum of pg_database_size() for all databases",
        volatility=Volatility.VOLATILE,
    )


# -------------------------------------------------------------------- sizes as people read them


def _half(size: int) -> int:
    """Half of `size`, rounded."""
    return (size + 1) // 2 if size >= 0 else -((1 - size) // 2)


def _pretty(size: int | Decimal) -> str:
    if isinstance(size, Decimal):
        if not size.is_finite():
            return f"{size} bytes"
        if abs(size) < _UNITS[0][1]:
            return f"{size:f} bytes"
        size = to_int(size)
    for index, (name, limit, bits) in enumerate(_UNITS):
        if abs(size) < limit or index == len(_UNITS) - 1:
            return f"{to_decimal(_half(size) if index else size)} {name}"
        step = _UNITS[index + 1][2] - bits - (index == 0)  # one bit remains for rounding
        size = -(-size >> step) if size < 0 else size >> step
    raise AssertionError


def _bytes_of_text(text: str) -> int:
    match = _SIZE.fullmatch(text)
    if match is None:
        raise InvalidParameterValue(f'invalid size: "{text}"')
    number, name = match.groups()
    bits = {"": 0, "b": 0, **{unit.lower(): bits for unit, _, bits in _UNITS}}.get(name.lower())
    if bits is None:
        raise InvalidParameterValue(f'invalid size: "{text}"; units are "bytes", "B", "kB", "MB", "GB", "TB", and "PB"')
    size: int = cast_to_integer(64)(EXACT.multiply(read_numeric(number), 1 << bits))
    return size


for _type in (BIGINT, NUMERIC):
    scalar("pg_size_pretty", (_type,), TEXT, _pretty, None, "a number of bytes in a readable unit")
scalar("pg_size_bytes", (TEXT,), BIGINT, _bytes_of_text, None, "the number of bytes that '10 MB' is")


def _column_size(types: tuple[Type, ...], value: object) -> int:
    if isinstance(value, (str, bytes)):
        return len(value.encode() if isinstance(value, str) else value) + 1
    return max(1, types[0].bits // 8) if types[0].bits else 16


scalar(
    "pg_column_size", (Like.ANY,), INT, _column_size, None, "the estimated size of a value in bytes", takes_types=True
)
