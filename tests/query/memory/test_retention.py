"""Caches keep old catalogs and plans alive only within the share of plans."""

from __future__ import annotations

from contextlib import closing

import pytest

import phantomdb
from phantomdb.frontends.sql.known_statements import KnownStatements
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Schema
from tests.support.server.relays import Served
from tests.support.spies import calls_of


def test_the_rules_of_tables_keep_no_old_catalogs() -> None:
    with phantomdb.open(":memory:") as db:
        for number in range(5):
            db.sql(f"CREATE TABLE t{number} (id int); INSERT INTO t{number} VALUES (1)")
        assert len({rules.catalog.version for rules in db.queries.tables.layouts.rules.values()}) == 1


@pytest.mark.parametrize("text", ["SELECT * FROM kept", "DELETE FROM kept"])
def test_the_share_of_plans_counts_each_catalog_once(text: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE kept (id int)")
        db.sql(text)
        before = db.queries.plan_bytes
        for number in range(5):
            db.sql(f"CREATE TABLE t{number} ()")
            for _ in range(3):
                db.sql(text)
        assert 50_000 < db.queries.plan_bytes - before < 100_000


def test_a_loaded_catalog_counts_for_more_than_a_derived_one() -> None:
    first = Catalog([Schema(number, 1, f"s{number}") for number in range(3, 2003)])
    derived, loaded = first.without(3), Catalog(first.objects.values())
    assert 10 * derived.bytes_beside(first) < loaded.bytes_beside(first)


@pytest.mark.parametrize("cause", ["a definition", "a full share"])
def test_a_connection_drops_its_plans_with_the_shared_ones(cause: str, monkeypatch: pytest.MonkeyPatch) -> None:
    added = calls_of(monkeypatch, KnownStatements, "add")
    with closing(Served()) as served, phantomdb.connect(served.url) as db:
        for number in range(5):
            db.sql(f"SELECT n AS old{number} FROM item WHERE id = ?", [1])
        known = added[-1][0]
        assert len(known.texts) == 5
        if cause == "a definition":
            served.database.sql("CREATE TABLE other ()")
        else:
            served.database.queries.shrink_caches()
        db.sql(text := "SELECT n FROM item WHERE id = ?", [1])
        assert list(known.texts) == [text]
