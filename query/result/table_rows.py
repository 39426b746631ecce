"""The base of the classes that `phantomdb types` writes: data transfer objects, one class for each table."""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar


class TableRow:
    """A row of a table or view, as a dataclass that `phantomdb types` has written (docs/guides/types.md).

    Result.into() and Context.one() fill it from the columns that it knows, and skip the others, so `SELECT *` still
    works after a migration has added one. As the result of an App's function it has the table's type in GraphQL.
    """

    __slots__ = ()
    __table__: ClassVar[str]  # "table" or "schema.table"
    __columns__: ClassVar[Mapping[str, str]] = {}  # by attribute, where a column's name cannot be one in Python
    __pydantic_config__: ClassVar[Mapping[str, object]] = {"arbitrary_types_allowed": True}  # such as Multirange
