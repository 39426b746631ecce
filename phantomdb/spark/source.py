"""The data source. Spark calls its parts in different processes, and sends the objects between them.

    read     the driver asks for the tickets of one snapshot; each task reads one
    write    the driver begins a transaction; each task ingests its rows into it; the driver commits
"""
from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

import pyarrow as pa
from pyarrow import flight
from pyspark.sql.datasource import (
    DataSource, DataSourceArrowWriter, DataSourceReader, Filter, InputPartition, WriterCommitMessage,
)
from pyspark.sql.pandas.types import from_arrow_schema, to_arrow_schema
from pyspark.sql.types import StructType

from phantomdb.core.errors import InvalidArgument
from phantomdb.spark.client import Client
from phantomdb.spark.filters import condition_of, quoted

READ_LEASE_S, WRITE_LEASE_S = 600.0, 3600.0                  # other stages may run between two tasks
_NAME = r'\s*("(?:[^"]|"")+"|[^\s".,;()]+)\s*'


class PhantomSource(DataSource):
    """docs/spark.md has its options."""

    @classmethod
    def name(cls) -> str:
        return "phantomdb"

    def schema(self) -> StructType:
        fields = Client.of(self.options, READ_LEASE_S).schema(_query(self.options))
        schema = from_arrow_schema(pa.schema([(field.name, field.type if _is_known(field.type) else pa.string())
                                              for field in fields]), prefer_timestamp_ntz=True)
        # Sail cannot convert a StructType that has a timestamp, but takes Arrow's schema.
        return _arrow(schema) if _is_sail() else schema

    def reader(self, schema: StructType) -> Reader:
        # Spark itself keeps the last reader of a data frame, with its filters, for queries that have none or others.
        takes_filters = self.options.get("push_filters", str(_is_sail())).lower() == "true"
        return Reader(Client.of(self.options, READ_LEASE_S), _query(self.options), _arrow(schema), takes_filters)

    def writer(self, schema: StructType, overwrite: bool) -> Writer:
        return Writer(Client.of(self.options, WRITE_LEASE_S), _table(self.options), _arrow(schema), overwrite)


class Reader(DataSourceReader):
    """It asks only for the columns of `schema`."""

    def __init__(self, client: Client, query: str, schema: pa.Schema, takes_filters: bool) -> None:
        self._client, self._query, self._schema, self._takes_filters = client, query, schema, takes_filters
        self._stored = {field.name: field for field in client.schema(query)}
        if missing := [name for name in schema.names if name not in self._stored]:
            raise InvalidArgument(f'there is no column "{missing[0]}"; there are {", ".join(self._stored)}')
        self._conditions: list[str] = []

    def pushFilters(self, filters: list[Filter]) -> Iterable[Filter]:    # noqa: N802 - Spark's name
        types = {field.name: stored.metadata[b"ARROW:FLIGHT:SQL:TYPE_NAME"].decode() for field in self._schema
                 if self._takes_filters and (stored := self._stored[field.name]).type == field.type}
        conditions = [condition_of(filter_, types) for filter_ in filters]
        self._conditions = [condition for condition in conditions if condition]
        return [filter_ for filter_, condition in zip(filters, conditions, strict=True) if not condition]

    def partitions(self) -> Sequence[InputPartition]:
        columns = ", ".join(quoted(name) + ("" if _is_known(self._stored[name].type) else "::text")
                            for name in self._schema.names)
        where = f" WHERE {' AND '.join(self._conditions)}" if self._conditions else ""
        return list(map(InputPartition, self._client.tickets(f"SELECT {columns} FROM ({self._query}\n) AS q{where}")))

    def read(self, partition: InputPartition) -> Iterator[pa.RecordBatch]:
        for batch in self._client.read(*partition.value):
            yield batch.cast(self._schema)


@dataclass
class Written(WriterCommitMessage):
    row_count: int


class Writer(DataSourceArrowWriter):
    def __init__(self, client: Client, table: tuple[str, str], schema: pa.Schema, overwrite: bool) -> None:
        self._transaction, self._table, self._schema = client.begin(), table, schema
        try:
            self._transaction.ingest(table, schema, ())      # creates the table, and checks rights and columns
            if overwrite:
                self._transaction.update(f"TRUNCATE {'.'.join(map(quoted, table))}")
        except BaseException:
            self.abort([])
            raise

    def write(self, iterator: Iterator[pa.RecordBatch]) -> Written:
        batches = (batch.rename_columns(self._schema.names).cast(self._schema) for batch in iterator)
        return Written(self._transaction.ingest(self._table, self._schema, batches))

    def commit(self, messages: list[WriterCommitMessage | None]) -> None:
        """The count keeps a task that Spark has run twice from adding its rows twice."""
        self._transaction.end(sum(message.row_count for message in messages if isinstance(message, Written)))

    def abort(self, messages: list[WriterCommitMessage | None]) -> None:
        with suppress(flight.FlightError):                   # its lease ends it then
            self._transaction.end(None)


def _is_sail() -> bool:
    return "pysail" in sys.modules


def _arrow(schema: StructType | pa.Schema) -> pa.Schema:
    """Sail passes Arrow's."""
    return to_arrow_schema(schema, timezone="UTC") if isinstance(schema, StructType) else schema


def _is_known(type_: pa.DataType) -> bool:
    """Spark has no intervals with both months and days, and times only as an experiment; they come as text."""
    return _is_known(type_.value_type) if pa.types.is_list(type_) else not (
        pa.types.is_interval(type_) or pa.types.is_time(type_))


def _table(options: Mapping[str, str]) -> tuple[str, str]:
    """(schema, table) of a name as SQL writes it. Raises InvalidArgument."""
    found = re.fullmatch(rf"(?:{_NAME}\.)?{_NAME}", options.get("table") or options.get("path") or "")
    if found is None:
        raise InvalidArgument('name a table, as in load("item") or save("shop.item"); a query goes into the option '
                              '"query"')
    schema, table = (name[1:-1].replace('""', '"') if name.startswith('"') else
                     name.encode().lower().decode() for name in found.groups("public"))
    return schema, table


def _query(options: Mapping[str, str]) -> str:
    """Raises InvalidArgument."""
    if "query" not in options:
        source = ".".join(map(quoted, _table(options)))
    elif options.get("table") or options.get("path"):
        raise InvalidArgument('give a table or the option "query", not both')
    else:
        source = f"({options['query'].rstrip().rstrip(';')}\n) AS q"
    return f"SELECT {options.get('columns', '*')} FROM {source}"
