"""PhantomDB as a data source of Spark 4.2 and later (docs/guides/spark.md).

phantomdb.spark.register(spark)
items = spark.read.format("phantomdb").option("url", "grpc://127.0.0.1:8645").load("item")
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.spark.source import PhantomSource

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

__all__ = ["PhantomSource", "register"]


def register(spark: SparkSession) -> None:
    """Adds the format "phantomdb" to a session, and lets Spark pass filters to sources in Python."""
    spark.conf.set("spark.sql.python.filterPushdown.enabled", "true")
    spark.dataSource.register(PhantomSource)
