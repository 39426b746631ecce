"""Names of objects: their length limit, and the names generated for objects without one, following PostgreSQL.

item_pkey   item_grp_name_key   item_grp_idx   item_price_check   item_order_id_fkey   item_id_seq
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import IndexColumn, Table
from phantomdb.query.errors import InvalidDefinition, ProgramLimitExceeded, ReservedName
from phantomdb.query.plans import plan

MAX_NAME_BYTES = 63  # of UTF-8; as in PostgreSQL, whose parser truncates longer names


def checked(name: str) -> str:
    """Returns the name. May raise ProgramLimitExceeded or InvalidDefinition."""
    if not name:
        raise InvalidDefinition("a name must not be empty")
    if len(name.encode()) > MAX_NAME_BYTES:
        raise ProgramLimitExceeded(f'the name "{name}" is longer than {MAX_NAME_BYTES} bytes')
    return name


def split_names(text: str) -> list[str]:
    """Names with commas between, folded, as in the setting search_path."""
    names = []
    for written in re.findall(r'(?:"(?:[^"]|"")*"|[^,])+', text):
        name, quoted = written.strip().lower(), written.strip()
        if len(quoted) > 1 and quoted[0] == quoted[-1] == '"':
            name = quoted[1:-1].replace('""', '"')
        names.append(name)
    return names


def for_schema(name: str) -> str:
    """Returns the name. May raise ReservedName, too."""
    if name.startswith("pg_") or name == "information_schema":
        raise ReservedName(f'unacceptable schema name "{name}"')
    return checked(name)


def constraint_names(table: Table) -> set[str]:
    names = {check.name for check in table.checks} | {key.name for key in table.foreign_keys}
    names |= {reference.name for reference in table.references}
    names |= {trigger.name for trigger in table.triggers if trigger.is_constraint}
    names |= {index.name for index in table.indexes if index.is_constraint}
    return names | {table.primary_key_name} - {""}


def for_relation(catalog: Catalog, table: Table, columns: Sequence[str], label: str, others: Iterable[str] = ()) -> str:
    """A name for an index or a sequence of the table that is free in its schema, and none of `others`."""
    taken = constraint_names(table) | {table.name, *others}
    return _free(
        table.name, "_".join(columns), label, lambda name: name in taken or catalog.is_taken(table.schema, name)
    )


def for_constraint(table: Table, columns: Sequence[str], label: str) -> str:
    """A name for a check or a foreign key that is free among the table's constraints."""
    taken = constraint_names(table)
    return _free(table.name, "_".join(columns), label, taken.__contains__)


def index_columns(table: Table, columns: Sequence[IndexColumn], catalog: Catalog | None = None) -> list[str]:
    """What represents each column in the name of an index. `catalog`: for the names of users' functions."""
    names: list[str] = []
    for column in columns:
        if column.column is not None:
            base = table.column_by_id(column.column).name
        else:
            base = _expression_name(column.expression.bound) if column.expression else "expr"
            called = plan.called_routine(column.expression and column.expression.with_calls)
            base = catalog.objects[called].name if catalog is not None and called is not None else base
        name, number = base, 0
        while name in names:
            number += 1
            name = f"{base}{number}"
        names.append(name)
    return names


def _expression_name(expression: plan.Expression) -> str:
    while isinstance(expression, plan.Cast):
        expression = expression.argument
    if isinstance(expression, plan.Call) and plan.shown_name(expression).isidentifier():
        return plan.shown_name(expression)
    return "expr"


def _free(table: str, middle: str, label: str, is_taken: Callable[[str], bool]) -> str:
    name, number = _shortened(table, middle, label), 0
    while is_taken(name):
        number += 1
        name = _shortened(table, middle, f"{label}{number}")
    return name


def _shortened(first: str, second: str, label: str) -> str:
    """Joins the parts with _, shortening the longer of the first two until the whole fits the length limit."""
    room = MAX_NAME_BYTES - len(label.encode()) - (2 if second else 1)
    sizes = [len(first.encode()), len(second.encode())]
    while sum(sizes) > room:
        sizes[sizes[1] >= sizes[0]] -= 1
    parts = [part.encode()[:size].decode(errors="ignore") for part, size in zip((first, second), sizes, strict=True)]
    return "_".join([*filter(None, parts), label])
