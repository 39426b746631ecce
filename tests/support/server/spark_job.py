"""What test_engines.py asks of Spark, in a process of its own: `python spark_job.py sail|jvm URL KEY`."""

from __future__ import annotations

import datetime
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from typing import Any

import pytest
from pyspark.sql import SparkSession, functions

import phantomdb.spark

ENGINE, URL, KEY = sys.argv[1:]


@contextmanager
def session() -> Iterator[SparkSession]:
    if ENGINE == "jvm":
        with (
            SparkSession.builder.master("local[2]")
            .config(
                map={
                    "spark.ui.enabled": "false",
                    "spark.driver.bindAddress": "127.0.0.1",
                    "spark.driver.host": "127.0.0.1",
                    "spark.sql.shuffle.partitions": "2",
                }
            )
            .getOrCreate() as spark
        ):
            yield spark
        return
    from pysail.spark import SparkConnectServer

    server = SparkConnectServer(ip="127.0.0.1", port=0)
    server.start(background=True)
    spark = SparkSession.builder.remote(f"sc://127.0.0.1:{server.listening_address[1]}").getOrCreate()
    yield spark
    spark.stop()
    server.stop()


def read(spark: SparkSession, **options: str) -> Any:
    return spark.read.format("phantomdb").options(url=URL, password=KEY, partitions="3", **options)


def write(frame: Any, mode: str, table: str, **options: str) -> None:
    frame.write.format("phantomdb").options(url=URL, password=KEY, **options).mode(mode).save(table)


def check(spark: SparkSession) -> None:
    phantomdb.spark.register(spark)
    for _ in range(3):
        print("sum", *read(spark).load("account").agg(functions.sum("balance"), functions.count("id")).first())

    accounts = read(spark).load("account")
    assert accounts.filter("id < 4").count() == 3
    assert accounts.count() == 1000, "a filter stays with its own query"
    assert accounts.filter("id > 998").union(accounts).count() == 1002
    few = read(spark, push_filters="true").schema("ID int").load("account")
    assert few.filter("id > 4 AND id < 9 AND id % 5 = 2").collect() == [(7,)]
    words = read(spark, query="SELECT unnest(ARRAY['a_b', 'axb', 'b']) AS t, 0.1::float8 AS f", push_filters="true")
    for condition, count in {
        "t NOT LIKE 'a%'": 1,
        "t LIKE 'a_%'": 2,
        "t NOT LIKE '%b'": 0,
        "t ILIKE '%X%'": 1,
        "t = 'b' OR t = 'axb'": 2,
        "CAST(f AS float) = CAST(0.1 AS float)": 3,
    }.items():
        assert words.load().filter(condition).count() == count, condition

    every = read(
        spark,
        query="SELECT 'ä' AS t, 1.5::numeric(4, 2) AS n, ARRAY[1] AS a, interval '1 day' AS i, "
        "timestamp '2020-01-01' AS m, timestamptz '2020-01-01 00:00Z' AS z;",
    ).load()
    write(every, "append", '"Every"')
    (row,) = read(spark).load('public."Every"').withColumn("z", functions.unix_seconds("z")).collect()
    assert row == ("ä", Decimal("1.50"), [1], "1 day", datetime.datetime(2020, 1, 1), 1577836800), row

    for mode in ("error", "ignore", None):
        with pytest.raises(Exception, match='option."append"' if ENGINE == "sail" else "(?i)mode"):
            write(spark.range(0, 90, 1, 3), mode, "numbers")
    write(spark.range(0, 90, 1, 3), "append", "numbers", append="true")
    with pytest.raises(Exception, match="duplicate key"):
        write(spark.range(89, 200, 1, 3), "append", "numbers", append="true")
    assert read(spark).load("numbers").count() == 90
    write(read(spark).load("numbers").filter("id >= 80"), "overwrite", "numbers")


with session() as running:
    check(running)
