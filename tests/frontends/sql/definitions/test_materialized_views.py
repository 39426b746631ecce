"""Materialized views: rows of a query, kept until REFRESH, which nobody else may change."""

from __future__ import annotations

from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.errors import WrongObjectType


def test_a_materialized_view_is_changed_only_by_refresh(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql("CREATE TABLE sale (n integer); INSERT INTO sale VALUES (1), (2)")
        db.sql("CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM sale")
        db.sql("CREATE UNIQUE INDEX ON total (n)")
    with phantomdb.open(tmp_path) as db:
        db.sql("INSERT INTO sale VALUES (5)")
        assert db.sql("SELECT n FROM total").fetchall() == [(3,)]
        db.sql("REFRESH MATERIALIZED VIEW total")
        assert db.sql("SELECT n FROM total WHERE n = 8").fetchall() == [(8,)]
        for change in (
            lambda: db.sql("UPDATE total SET n = 1"),
            lambda: db.collection("total").insert_one({"n": 1}),
            lambda: db.sql("COPY total FROM ?", [__file__]),
        ):
            with pytest.raises(WrongObjectType, match="cannot change materialized view"):
                change()
        answer = db.graphql('mutation { insertTotal(rows: [{n: "1"}]) { n } }')
        assert "cannot change materialized view" in str(answer.errors)
        assert db.sql("SELECT n FROM total").fetchall() == [(8,)]
        # a failed refresh leaves the rows that were there
        db.sql("INSERT INTO sale VALUES (0)")
        db.sql("CREATE MATERIALIZED VIEW share AS SELECT 8 / n AS n FROM sale WHERE n > 0")
        db.sql("CREATE OR REPLACE VIEW parts AS SELECT n FROM sale")
        db.sql("CREATE MATERIALIZED VIEW of_parts AS SELECT 8 / (n + 1) AS n FROM parts")
        db.sql("INSERT INTO sale VALUES (-1)")
        with pytest.raises(phantomdb.PhantomError):
            db.sql("REFRESH MATERIALIZED VIEW of_parts")
        assert db.sql("SELECT count(*) FROM of_parts").scalar() == 4
