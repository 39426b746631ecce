"""Prints the GraphQL schema of graphql.sql, which is stored for the last release as schema-COMMIT.graphql.xz."""

from __future__ import annotations

from pathlib import Path

from graphql import print_schema

import phantomdb

if __name__ == "__main__":
    with phantomdb.open(":memory:") as db:
        db.sql(Path(__file__).with_name("graphql.sql").read_text("utf-8"))
        print(print_schema(db.frontend("graphql").schema.graphql))
