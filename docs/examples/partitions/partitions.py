"""One snapshot of a query in partitions, by ADBC. The examples beside this file read them in parallel.

    phantomdb serve bank --flight-port 8645
    phantomdb shell bank -c "CREATE TABLE account (id integer PRIMARY KEY, balance bigint);
                             INSERT INTO account SELECT n, 100 FROM generate_series(1, 1000) n"
    python with_polars.py grpc://127.0.0.1:8645

A server with keys gets the one in the variable PHANTOMDB_KEY.
"""

from __future__ import annotations

import os

import pyarrow as pa
from adbc_driver_flightsql import dbapi

QUERY = "SELECT id, balance FROM account"


def connect(url: str) -> dbapi.Connection:
    options = {"adbc.flight.sql.rpc.call_header.phantomdb-partitions": "4"}
    if key := os.environ.get("PHANTOMDB_KEY"):
        options["adbc.flight.sql.authorization_header"] = f"Bearer {key}"
    return dbapi.connect(url, options, autocommit=True)  # a transaction would give one partition


def partitions_of(url: str, query: str) -> tuple[list[bytes], pa.Schema]:
    with connect(url) as connection, connection.cursor() as cursor:
        return cursor.adbc_execute_partitions(query)


def read(url: str, partition: bytes) -> pa.Table:
    """Any process on any machine may call this."""
    with connect(url) as connection, connection.cursor() as cursor:
        cursor.adbc_read_partition(partition)
        return cursor.fetch_arrow_table()
