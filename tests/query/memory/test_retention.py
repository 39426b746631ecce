"""What belongs to dropped objects is freed, and old catalogs and plans stay only within the share of plans."""

from __future__ import annotations

import threading
from contextlib import closing

import pytest

import phantomdb
from phantomdb.frontends.sql.known_statements import KnownStatements
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Schema
from phantomdb.query.sessions import definitions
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


def test_what_belongs_to_a_dropped_table_goes_once_no_snapshot_sees_it() -> None:
    with phantomdb.open(":memory:", retention_s=0) as db, db.session() as old:

        def counter_count() -> int:
            db.compact()
            db.sql("CREATE TABLE other (); DROP TABLE other")
            db.sql("CREATE SCHEMA other")
            db.sql("DROP SCHEMA other")
            return len(db.queries.tables.sequences._latest[1])

        before = counter_count()
        db.sql("CREATE TABLE brief (id serial); INSERT INTO brief DEFAULT VALUES")
        old.sql("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM pg_class")
        db.sql("DROP TABLE brief")
        assert counter_count() == before + 2 and not db.queries.tables.layouts.counts.keys() - {1}
        assert old.sql("SELECT nextval('brief_id_seq')").scalar() == 2
        old.sql("COMMIT")
        assert counter_count() == before


def test_the_layouts_of_temporary_tables_go_with_their_session() -> None:
    with phantomdb.open(":memory:") as db:
        with db.session() as session:
            session.sql("CREATE TEMP TABLE a (id int PRIMARY KEY); CREATE TEMP TABLE b (id int)")
            session.sql("ALTER TABLE b ADD FOREIGN KEY (id) REFERENCES a INITIALLY DEFERRED")
            session.sql("INSERT INTO b VALUES (1); INSERT INTO a VALUES (1)")
            layouts = db.queries.tables.layouts
            assert layouts.references
        assert not (layouts._layouts or layouts.rules or layouts.references)


def test_a_connection_keeps_no_ids_of_the_tables_that_it_has_created(monkeypatch: pytest.MonkeyPatch) -> None:
    added = calls_of(monkeypatch, KnownStatements, "add")
    with closing(Served()) as served, phantomdb.connect(served.url) as db:
        for number in range(3):
            db.sql(f"CREATE TABLE t{number} ()")
        db.sql("SELECT n FROM item WHERE id = ?", [1])
        assert len(added[-1][0]._sql.session.private_objects) <= 1


def test_the_loop_of_a_server_deletes_no_counters(monkeypatch: pytest.MonkeyPatch) -> None:
    threads, forget = set(), definitions.forget_private
    monkeypatch.setattr(
        definitions, "forget_private", lambda *given: (threads.add(threading.current_thread().name), forget(*given))
    )
    with closing(Served()) as served, phantomdb.connect(served.url) as db:
        for number in range(4):
            db.sql(f"CREATE TABLE t{number} ()")
            with db.transaction() as transaction:
                transaction.sql("INSERT INTO item VALUES (?, 0)", [number])
    assert threads and "phantomdb-node" not in threads
