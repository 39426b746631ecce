"""Tables as the command line names them: exactly, or in lower case, as SQL reads names without quotes."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from phantomdb.core.functions.text.quoting import quote_ident

if TYPE_CHECKING:
    from phantomdb.core.catalog.objects import Table

# A word alone is a table's name.
_QUERY = re.compile(r"\s*(\(|(select|with|values|table|show|explain)\b\s*[^\s;])", re.IGNORECASE)


class Name(Struct, frozen=True):
    """A table, maybe with its schema."""

    schema: str
    name: str

    @classmethod
    def parse(cls, text: str) -> Name:
        schema, _, name = text.rpartition(".")
        return cls(schema or "public", name)

    def __str__(self) -> str:
        name = quote_ident(self.name)
        return name if self.schema == "public" else f"{quote_ident(self.schema)}.{name}"


def find(sql: Any, name: Name) -> tuple[Name, Table] | None:
    """The table and its actual name. `sql`: a SQL session."""
    for spelling in (name, Name(name.schema.lower(), name.name.lower())):
        table = sql.session.catalog.find_table(sql.session.name, spelling.schema, spelling.name)
        if table is not None:
            return spelling, table
    return None


def selection(sql: Any, what: str) -> str:
    """The query that exports a table or a query. A table is exported without its generated columns, which an import
    recomputes; a view with all its columns; a collection with its known fields and each whole document."""
    if _QUERY.match(what):
        return what
    name = Name.parse(what)
    match = find(sql, name)
    if match is None or match[1].is_flexible:
        return f"SELECT * FROM {name if match is None else match[0]}"
    names = [quote_ident(column.name) for column in match[1].columns if column.generated is None]
    return f"SELECT {', '.join(names)} FROM {match[0]}"
