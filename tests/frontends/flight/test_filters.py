"""A filter that the source takes selects the rows that it would in Spark; the others are left to Spark."""

from __future__ import annotations

import datetime
import math
from decimal import Decimal

import pytest
from pyspark.sql import datasource as spark
from pyspark.sql.types import StringType, StructType

from phantomdb.core.errors import InvalidArgument
from phantomdb.server import keys
from phantomdb.spark import PhantomSource
from phantomdb.spark.client import Client
from tests.support.server.protocols import Server

pytestmark = pytest.mark.slow

MOMENT = datetime.datetime(2020, 1, 1, 12)
ROWS = [
    (1, "a%b", 0.1, "1.50", MOMENT, "x"),
    (2, "a'\\b", math.nan, "-2", None, "y"),
    (3, "B", 2.0, None, None, None),
    (4, None, None, "0", MOMENT.replace(year=2021), "x"),
]
TEXT, REAL = ("t t",), ("r",)
CASES = [
    (spark.EqualTo(TEXT, "a'\\b"), [2]),
    (spark.LessThan(TEXT, "a"), [3]),
    (spark.IsNull(TEXT), [4]),
    (spark.Not(spark.EqualTo(TEXT, "B")), [1, 2]),
    (spark.Not(spark.EqualNullSafe(TEXT, "B")), [1, 2, 4]),
    (spark.StringStartsWith(TEXT, "a%"), [1]),
    (spark.StringEndsWith(TEXT, "\\b"), [2]),
    (spark.StringContains(TEXT, "_"), []),
    (spark.In(("id",), (1, 3)), [1, 3]),
    (spark.GreaterThan(("id",), -1 << 40), [1, 2, 3, 4]),
    (spark.GreaterThan(REAL, 1.0), [2, 3]),
    (spark.EqualTo(REAL, math.nan), [2]),
    (spark.EqualTo(REAL, 0.10000000149011612), [1]),
    (spark.LessThanOrEqual(("n",), Decimal("0.00")), [2, 4]),
    (spark.GreaterThanOrEqual(("m",), MOMENT), [1, 4]),
    (spark.IsNotNull(("c",)), [1, 2, 4]),
    # None: it is left to Spark
    (spark.EqualTo(("c",), "x"), None),
    (spark.EqualTo(TEXT, "\0"), None),
    (spark.In(("id",), (1, None)), None),
    (spark.EqualTo(("m",), MOMENT.replace(tzinfo=datetime.UTC)), None),
    (spark.EqualTo(("id",), "1"), None),
    (spark.Not(spark.IsNull(("id", "field"))), None),
]


def test_options_are_parsed_or_refused() -> None:
    assert Client.of({"url": "grpc+tls://a:1, b:2"}, 1).urls == ("grpc+tls://a:1", "grpc+tls://b:2")
    with pytest.raises(InvalidArgument, match='"columns" is one'):
        PhantomSource({"colums": "id"})


def test_a_pushed_filter_selects_the_rows_of_spark(server: Server) -> None:
    server.db.sql(
        'CREATE TABLE t (id integer PRIMARY KEY, "t t" text, r real, n numeric(5, 2), m timestamp(3), c char(2))'
    )
    for row in ROWS:
        server.db.sql("INSERT INTO t VALUES (?, ?, ?, ?, ?, ?)", row)
    source = PhantomSource(
        {"url": server.flight, "password": server.keys["reader"], "table": "T", "push_filters": "true"}
    )
    reader = source.reader(source.schema())
    for filter_, expected in CASES:
        assert list(reader.pushFilters([filter_])) == ([filter_] if expected is None else []), filter_
        found = [
            number for part in reader.partitions() for batch in reader.read(part) for number in batch["id"].to_pylist()
        ]
        assert sorted(found) == ([1, 2, 3, 4] if expected is None else expected), filter_


def test_a_role_reads_the_columns_that_it_was_granted(server: Server) -> None:
    server.db.sql("CREATE ROLE clerk; GRANT SELECT (name) ON item TO clerk")
    source = PhantomSource({"url": server.flight, "password": keys.add(server.folder, "ada", "clerk"), "table": "item"})
    reader = source.reader(StructType().add("name", StringType()))
    assert [batch.to_pylist() for part in reader.partitions() for batch in reader.read(part)] == [[{"name": "one"}]]
