"""What PostgreSQL 15 cannot judge: the UUIDs of version 18, the lack of xmin, and own configurations in programs."""

from __future__ import annotations

import tarfile
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.errors import DatetimeOutOfRange
from tests.support.paths import ROOT


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as opened:
        yield opened


def test_uuids_of_version_7_ascend_and_tell_their_time(db: phantomdb.Database) -> None:
    before = datetime.now(UTC).replace(microsecond=0)
    db.sql("CREATE TABLE t (n int, id uuid DEFAULT uuidv7()); INSERT INTO t SELECT generate_series(1, 500)")
    rows = db.sql("SELECT n, uuid_extract_version(id), uuid_extract_timestamp(id) FROM t ORDER BY id").fetchall()
    assert [row[:2] for row in rows] == [(n, 7) for n in range(1, 501)] and rows[0][2] >= before
    assert db.sql("SELECT uuid_extract_timestamp(uuidv7('-2 years')) < now() - interval '1 year'").scalar()
    with pytest.raises(DatetimeOutOfRange):
        db.sql("SELECT uuidv7('-1000 years')")


@pytest.mark.parametrize("text", ["C232AB00-9414-11EC-B3C8-9F6BDECED846", "017F22E2-79B0-7CC3-98C4-DC0C0C07398F"])
def test_the_examples_of_rfc_9562(db: phantomdb.Database, text: str) -> None:
    found = db.sql("SELECT uuid_extract_timestamp(?::uuid), uuid_extract_timestamp(uuidv4())", [text]).fetchall()
    assert found == [(datetime(2022, 2, 22, 19, 22, 22, tzinfo=UTC), None)]


def test_a_programs_own_names_come_before_newer_built_in_ones(db: phantomdb.Database) -> None:
    db.sql("""
        CREATE FUNCTION uuidv7() RETURNS text RETURN 'mine'; CREATE TYPE point AS (x int, y int);
        CREATE FUNCTION point(float8, float8) RETURNS point RETURN ROW($2, $1)::point;
        CREATE TABLE box (xmin int); INSERT INTO box VALUES (5)""")
    db.collection("area").insert_one({"xmin": 6})
    found = db.sql("SELECT uuidv7(), (point(1, 2)).x, box.xmin, area.xmin FROM box, area").fetchall()
    assert found == [("mine", 2, 5, 6)]


def test_two_quoted_literals_are_not_taken_for_points_or_cubes(db: phantomdb.Database) -> None:
    db.sql("CREATE EXTENSION cube; CREATE EXTENSION vector; SELECT point(1, 2)")
    assert db.sql("SELECT 'a' <-> 'b', '[1,0]' <=> '[0,1]'").fetchall() == [("'a' <-> 'b'", 1)]


@pytest.mark.parametrize(
    "text", ["SELECT xmin FROM t", "UPDATE t SET n = 1 WHERE t.xmin = 5", "DELETE FROM t RETURNING xmin"]
)
def test_xmin_is_refused_with_advice(db: phantomdb.Database, text: str) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, n int)")
    with pytest.raises(phantomdb.errors.UndefinedColumn, match="count a version in a column"):
        db.sql(text)


@pytest.mark.slow
def test_the_stored_sample_has_its_configuration_points_and_limits(tmp_path: Path) -> None:
    with tarfile.open(ROOT / "tests" / "samples" / "geometry-format-6.tar.xz") as archive:
        archive.extractall(tmp_path, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    with phantomdb.open(tmp_path / "db") as db:
        db.sql("CREATE DATABASE copy TEMPLATE main; CREATE SCHEMA moved")
        db.sql("ALTER TEXT SEARCH CONFIGURATION plain SET SCHEMA moved; SET search_path = moved, public")
        search = "SELECT at, to_tsvector(language, name) FROM town WHERE to_tsvector('plain', name) @@ to_tsquery(?, ?)"
        for session in (db, db.session("copy")):
            for _ in range(6):
                assert session.sql(search, ["plain", "Besancon"]).fetchall() == [("(6.02,47.24)", "'besancon':1")]
            session.sql("INSERT INTO town (name) SELECT 'x' || generate_series(1, 3000)")
            assert "town_words" in str(session.sql(f"EXPLAIN {search}", ["plain", "Besancon"]).fetchall())
        assert db.sql("SELECT rolconnlimit FROM pg_roles WHERE rolname = 'app'").scalar() == 3
        db.verify()


def test_an_install_script_does_without_a_function_in_c(db: phantomdb.Database) -> None:
    db.sql("""
        DO $$ BEGIN
            CREATE FUNCTION f() RETURNS int LANGUAGE c AS 'library', 'f';
        EXCEPTION WHEN insufficient_privilege THEN
            CREATE FUNCTION f() RETURNS int RETURN 1;
        END $$""")
    assert db.sql("SELECT f()").scalar() == 1
