"""The bodies and answers of /rows.

A cell is a text: SQL's for a value of a table, with null for NULL, and Extended JSON for a field of a document, with
null for a missing one. `key` and `version` mean nothing to a client, which only sends them back.
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import blake2b
from typing import Annotated

import msgspec

from phantomdb.core._ext import codec as document
from phantomdb.core.errors import CorruptionError
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA
from phantomdb.server.failures import Invalid

Cell = str | None
Count = Annotated[int, msgspec.Meta(ge=0, le=1 << 62)]


class Source(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """`table`: the name of a table, a view or a collection."""

    table: str
    schema: str = DEFAULT_SCHEMA


class IndexSearch(msgspec.Struct, forbid_unknown_fields=True):
    """`name`: the `columns` of a search in the catalog, with ", " between them. `near`: the cells of a row's key, or
    without a key its vector."""

    name: str
    words: str | None = None
    near: list[str] | None = None


class Selection(Source, kw_only=True):
    """`filter`: a condition of SQL, or for a collection a filter in Extended JSON."""

    filter: str = ""
    search: IndexSearch | None = None
    limit: Count = 100


class Read(Selection, kw_only=True):
    """A file has all rows, without the columns in `hidden`; `offset` and `limit` are for pages."""

    sort: str | None = None
    descending: bool = False
    offset: Count = 0
    hidden: list[str] = []


class Frequent(Selection, kw_only=True):
    column: str


class Insert(Source, kw_only=True):
    """`cells`: by column, for a table; the others get their defaults. `document`: for a collection."""

    cells: dict[str, Cell] = {}
    document: str = "{}"


class Update(Source, kw_only=True):
    """`before`: the cell as it was read."""

    key: str
    column: str
    before: Cell
    cell: Cell


class Delete(Source, kw_only=True):
    key: str
    version: str


class Replace(Delete, kw_only=True):
    document: str


class GridColumn(msgspec.Struct):
    """`type`: empty for a field that is not known. `read_only`: why its cells cannot be changed, if so. `computed`: it
    is the score or distance of a search."""

    name: str
    type: str
    key: bool = False
    nullable: bool = True
    read_only: str = ""
    computed: bool = False


class GridRow(msgspec.Struct, omit_defaults=True):
    """`key`: null if nothing names the row. `document`: all of it, as Extended JSON."""

    key: str | None
    version: str
    cells: list[Cell]
    document: str | None = None


class Grid(msgspec.Struct):
    """`more`: rows follow these. A page of large rows has fewer than `limit`."""

    columns: list[GridColumn]
    rows: list[GridRow]
    more: bool = False


class Frequencies(msgspec.Struct):
    """`values`: cells with their counts, the most frequent first."""

    values: list[tuple[Cell, int]]


class Outcome(msgspec.Struct):
    """`conflict`: nothing was done, since somebody else has changed or removed the row. `now`: the row as it is after
    the request, if there is one."""

    conflict: bool
    now: Grid


def key_of(values: Mapping[str, object]) -> str:
    return document.encode(values).hex()


def values_in(key: str) -> dict[str, object]:
    """The inverse of key_of(). Raises Invalid."""
    try:
        values = document.decode(bytes.fromhex(key))
    except (ValueError, CorruptionError):
        values = None
    if not isinstance(values, dict):
        raise Invalid("this is not the key of a row; /rows/read gives those")
    return values


def version_of(content: object) -> str:
    return blake2b(msgspec.json.encode(content), digest_size=16).hexdigest()
