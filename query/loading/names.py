"""Tables as imports, exports and load() name them: exactly, or in lower case, as SQL reads names without quotes. A name
without a schema means what it means in the session's SQL: a temporary table, or the first one on the search path."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import InvalidParameterValue, UndefinedSchema, WrongObjectType
from phantomdb.query.functions.text.quoting import parse_ident, quote_ident

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Relation
    from phantomdb.query.execution.session_state import SessionState

# A word alone is a table's name.
_QUERY = re.compile(r"\s*(\(|(select|with|values|table|show|explain)\b\s*[^\s;])", re.IGNORECASE)


class Name(Struct, frozen=True):
    """A table. An empty `schema` stands for the search path."""

    schema: str
    name: str

    @classmethod
    def parse(cls, text: str) -> Name:
        """Reads `table` or `schema.table`; each part may be in double quotes."""
        if '"' in text:
            with suppress(InvalidParameterValue):
                *schemas, name = parse_ident(text)
                return cls(".".join(schemas), name)
        schema, _, name = text.rpartition(".")
        return cls(schema, name)

    def __str__(self) -> str:
        """The name as SQL writes it."""
        return ".".join(quote_ident(part) for part in (self.schema, self.name) if part)


def _path(session: SessionState, schema: str) -> list[int]:
    """The ids of the schemas in which a name with this schema is looked up."""
    catalog = session.catalog
    if (database := catalog.database(session.name)) is None:
        return []
    schemas = (catalog.schema(database.id, name) for name in ((schema,) if schema else session.usable_path(catalog)))
    return [item.id for item in schemas if item is not None]


def find(session: SessionState, name: Name) -> tuple[Name, Relation] | None:
    """The table, view or sequence, and the spelling by which SQL finds it."""
    for spelling in (name, Name(name.schema.lower(), name.name.lower())):
        if (relation := session.catalog.find(_path(session, spelling.schema), spelling.name)) is not None:
            return spelling, relation
    return None


def find_table(session: SessionState, name: Name) -> tuple[Name, Table] | None:
    """Finds a table as find() does. May raise UndefinedSchema, and raises WrongObjectType if the name is that of a view
    or sequence."""
    if (match := find(session, name)) is None:
        if name.schema and not _path(session, name.schema):
            raise UndefinedSchema(f'schema "{name.schema}" does not exist')
        return None
    spelling, relation = match
    if not isinstance(relation, Table):
        raise WrongObjectType(f'"{relation.name}" is not a table', table=relation.name)
    return spelling, relation


def name_of(session: SessionState, table: str, schema: str = "") -> Name:
    """What a program means by `table`. The text is taken as it is if a table has that name, if `schema` is given, or if
    no schema has the name before its dot: names of collections often have dots."""
    literal, parsed = Name(schema, table), Name.parse(table)
    if schema or literal == parsed or find(session, literal):
        return literal
    return parsed if not parsed.schema or _path(session, parsed.schema) or find(session, parsed) else literal


@contextmanager
def as_collection(session: SessionState, name: Name) -> Iterator[str]:
    """Yields the name by which the document frontend reaches this table inside the block. Its names have no schemas, so
    the schema is put on the search path."""
    path, match = session.search_path, find(session, name)
    if name.schema and match is None:
        session.search_path = (name.schema,)
    elif name.schema and match and match[1] is not session.catalog.find(_path(session, ""), name.name):
        session.search_path = (name.schema, *path)
    try:
        yield name.name
    finally:
        session.search_path = path


def selection(sql: Any, what: str) -> str:
    """The query that exports a table or a query. A table is exported without its generated columns, which an import
    recomputes; a view with all its columns; a collection with its known fields and each whole document."""
    if _QUERY.match(what):
        return what
    match = find(sql.session, name_of(sql.session, what))
    if match is None or not isinstance(match[1], Table) or match[1].is_flexible:
        return f"SELECT * FROM {Name.parse(what) if match is None else match[0]}"
    names = [quote_ident(column.name) for column in match[1].columns if column.generated is None]
    return f"SELECT {', '.join(names)} FROM {match[0]}"
