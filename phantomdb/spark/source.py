"""The data source. Spark calls its parts in different processes, and sends the objects between them.

read     the driver asks for the tickets of one snapshot; each task reads one
write    the driver begins a transaction; each task ingests its rows into it; the driver commits
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Iterator, Mapping, MutableMapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from difflib import get_close_matches

import pyarrow as pa
from pyarrow import flight
from pyspark.sql.datasource import (
    DataSource,
    DataSourceArrowWriter,
    DataSourceReader,
    Filter,
    InputPartition,
    WriterCommitMessage,
)
from pyspark.sql.pandas.types import from_arrow_schema, to_arrow_schema
from pyspark.sql.types import StructType

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.errors import DuplicateTable
from phantomdb.spark.client import Client
from phantomdb.spark.filters import condition_of, is_faithful_on_sail, quoted

READ_LEASE_S, WRITE_LEASE_S = 600.0, 3600.0  # other stages may run between two tasks
_OPTIONS = (
    "url",
    "password",
    "certificate",
    "database",
    "table",
    "query",
    "columns",
    "push_filters",
    "append",
    "partitions",
    "lease_s",
)
_NAME = r'\s*("(?:[^"]|"")+"|[^\s".,;()]+)\s*'


class PhantomSource(DataSource):
    """docs/guides/spark.md has its options."""

    def __init__(self, options: MutableMapping[str, str]) -> None:
        """Spark may add options of its own, so only those are refused that look like ours."""
        super().__init__(options)
        for name in {name.lower() for name in options} - {*_OPTIONS}:
            if meant := get_close_matches(name, _OPTIONS, 1, 0.8):
                raise InvalidArgument(f'there is no option "{name}"; "{meant[0]}" is one')

    @classmethod
    def name(cls) -> str:
        return "phantomdb"

    def schema(self) -> StructType:
        fields = Client.of(self.options, READ_LEASE_S).schema(f"SELECT * FROM {_source(self.options)}")
        schema = from_arrow_schema(
            pa.schema([(field.name, field.type if _is_known(field.type) else pa.string()) for field in fields]),
            prefer_timestamp_ntz=True,
        )
        # Sail cannot convert a StructType that has a timestamp, but takes Arrow's schema.
        return _arrow(schema) if _is_sail() else schema

    def reader(self, schema: StructType) -> Reader:
        # Spark itself keeps the last reader of a data frame, with its filters, for queries that have none or others.
        takes_filters = self.options.get("push_filters", str(_is_sail())).lower() == "true"
        return Reader(Client.of(self.options, READ_LEASE_S), _source(self.options), _arrow(schema), takes_filters)

    def writer(self, schema: StructType, overwrite: bool) -> Writer:
        # Spark refuses the modes `error` and `ignore` itself. Sail passes them on as it does `append`.
        may_exist = overwrite or not _is_sail() or self.options.get("append", "").lower() == "true"
        client = Client.of(self.options, WRITE_LEASE_S)
        return Writer(client, _table(self.options), _arrow(schema), overwrite, may_exist=may_exist)


class Reader(DataSourceReader):
    """It asks only for the columns of `schema`."""

    def __init__(self, client: Client, source: str, schema: pa.Schema, takes_filters: bool) -> None:
        self._client, self._source, self._schema, self._takes_filters = client, source, schema, takes_filters
        stored = client.schema(f"SELECT * FROM {source}")
        self._stored = {name: _column(stored, name) for name in schema.names}
        self._conditions: list[str] = []

    def pushFilters(self, filters: list[Filter]) -> Iterable[Filter]:  # noqa: N802 - Spark's name
        types = {
            field.name: stored.metadata[b"ARROW:FLIGHT:SQL:TYPE_NAME"].decode()
            for field in self._schema
            if self._takes_filters and (stored := self._stored[field.name]).type == field.type
        }
        conditions = [
            None if _is_sail() and not is_faithful_on_sail(filter_) else condition_of(filter_, types)
            for filter_ in filters
        ]
        self._conditions = [condition for condition in conditions if condition]
        return [filter_ for filter_, condition in zip(filters, conditions, strict=True) if not condition]

    def partitions(self) -> Sequence[InputPartition]:
        columns = ", ".join(
            f"{quoted(field.name)}{'' if _is_known(field.type) else '::text'} AS {quoted(name)}"
            for name, field in self._stored.items()
        )
        where = f" WHERE {' AND '.join(self._conditions)}" if self._conditions else ""
        query = f"SELECT * FROM (SELECT {columns} FROM {self._source}) AS q{where}"
        return list(map(InputPartition, self._client.tickets(query)))

    def read(self, partition: InputPartition) -> Iterator[pa.RecordBatch]:
        for batch in self._client.read(*partition.value):
            yield batch.cast(self._schema)


@dataclass
class Written(WriterCommitMessage):
    row_count: int


class Writer(DataSourceArrowWriter):
    def __init__(
        self, client: Client, table: tuple[str, str], schema: pa.Schema, overwrite: bool, *, may_exist: bool
    ) -> None:
        self._transaction, self._table, self._schema = client.begin(), table, schema
        try:
            # creates the table, and checks rights and columns
            self._transaction.ingest(table, schema, (), may_exist=may_exist)
            if overwrite:
                self._transaction.update(f"TRUNCATE {'.'.join(map(quoted, table))}")
        except BaseException as error:
            self.abort([])
            if not may_exist and DuplicateTable.sqlstate in str(error):
                raise DuplicateTable(
                    f'table "{table[1]}" already exists, and Sail does not tell whether the mode is "append"; to add '
                    'rows to it, write .option("append", "true")'
                ) from None
            raise

    def write(self, iterator: Iterator[pa.RecordBatch]) -> Written:
        batches = (batch.rename_columns(self._schema.names).cast(self._schema) for batch in iterator)
        return Written(self._transaction.ingest(self._table, self._schema, batches))

    def commit(self, messages: list[WriterCommitMessage | None]) -> None:
        """The count keeps a task that Spark has run twice from adding its rows twice."""
        self._transaction.end(sum(message.row_count for message in messages if isinstance(message, Written)))

    def abort(self, messages: list[WriterCommitMessage | None]) -> None:
        with suppress(flight.FlightError):  # its lease ends it then
            self._transaction.end(None)


def _is_sail() -> bool:
    return "pysail" in sys.modules


def _arrow(schema: StructType | pa.Schema) -> pa.Schema:
    """Sail passes Arrow's."""
    return to_arrow_schema(schema, timezone="UTC") if isinstance(schema, StructType) else schema


def _column(stored: pa.Schema, name: str) -> pa.Field:
    """Spark's names ignore case. Raises InvalidArgument."""
    found = [field for field in stored if field.name == name] or [
        field for field in stored if field.name.lower() == name.lower()
    ]
    if len(found) != 1:
        raise InvalidArgument(f'exactly one column must be named "{name}"; there are {", ".join(stored.names)}')
    return found[0]


def _is_known(type_: pa.DataType) -> bool:
    """Spark has no intervals with both months and days, and times only as an experiment; they come as text."""
    return (
        _is_known(type_.value_type)
        if pa.types.is_list(type_)
        else not (pa.types.is_interval(type_) or pa.types.is_time(type_))
    )


def _table(options: Mapping[str, str]) -> tuple[str, str]:
    """(schema, table) of a name as SQL writes it. Raises InvalidArgument."""
    found = re.fullmatch(rf"(?:{_NAME}\.)?{_NAME}", options.get("table") or options.get("path") or "")
    if found is None:
        raise InvalidArgument(
            'name a table, as in load("item") or save("shop.item"); a query goes into the option "query"'
        )
    schema, table = (
        name[1:-1].replace('""', '"') if name.startswith('"') else name.encode().lower().decode()
        for name in found.groups("public")
    )
    return schema, table


def _source(options: Mapping[str, str]) -> str:
    """What stands after FROM. Raises InvalidArgument."""
    if "query" not in options:
        source = ".".join(map(quoted, _table(options)))
    elif options.get("table") or options.get("path"):
        raise InvalidArgument('give a table or the option "query", not both')
    else:
        source = f"({options['query'].rstrip().rstrip(';')}\n) AS q"
    return f"(SELECT {options['columns']} FROM {source}) AS q" if "columns" in options else source
