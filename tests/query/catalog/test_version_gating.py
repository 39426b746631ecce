"""A definition raises the folder's format, and waits while a node of the cluster may be unable to read it."""

from __future__ import annotations

from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.storage.limits import FORMAT_OF_LARGE_VALUES, FORMAT_OF_TYPES
from phantomdb.query.catalog import codec
from phantomdb.query.errors import FeatureNotSupported
from tests.support.paths import TESTS

NAMESAKE = "CREATE TABLE note (id int PRIMARY KEY, t_id int REFERENCES t); ALTER TABLE note ADD t text"


def format_of(folder: Path) -> str:
    return (folder / "FORMAT").read_text().split()[0]


def fields_of(commit: str) -> set[tuple[str, str]]:
    lines = (TESTS / "samples" / f"catalog-{commit}.txt").read_text().splitlines()
    return {(tag, name) for tag, *names in map(str.split, lines) for name in ("", *names)}


def test_a_definition_raises_the_format_of_folder_and_copies(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db", durability="none") as db:
        db.kv.put(b"a", b"1")
        db.sql("SELECT 1")
        assert format_of(tmp_path / "db") == "1"
        db.sql("CREATE TABLE t (id int PRIMARY KEY)")
        db.checkpoint(tmp_path / "copy")
    phantomdb.open(tmp_path / "db", replicated=True).close()
    assert format_of(tmp_path / "db") == format_of(tmp_path / "copy") == "6"


def test_a_cluster_with_the_format_of_0_3_0_changes_rows_and_no_definitions(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, durability="none") as db:
        db.sql("CREATE TABLE t (id serial PRIMARY KEY)")
        db.store.allowed_format = lambda: FORMAT_OF_TYPES
        db.sql("CREATE TABLE IF NOT EXISTS t (); INSERT INTO t DEFAULT VALUES; CREATE TEMPORARY TABLE own AS TABLE t")
        for text in ("ALTER TABLE t ADD n int", "CREATE VIEW v AS TABLE t", "CREATE ROLE member"):
            with pytest.raises(FeatureNotSupported, match="cluster finalize"):
                db.sql(text)
        assert db.sql("TABLE t UNION ALL TABLE own").fetchall() == [(1,), (1,)]


def test_what_0_4_0_cannot_read_waits_for_finalize(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, durability="none") as db:
        db.store.allowed_format = lambda: FORMAT_OF_LARGE_VALUES
        db.sql("CREATE TABLE t (id int PRIMARY KEY, place point); CREATE ROLE app CONNECTION LIMIT 1")
        with pytest.raises(FeatureNotSupported, match="cluster finalize"):
            db.sql(NAMESAKE)
        assert format_of(tmp_path) == "6"
        del db.store.allowed_format
        db.sql(f"DROP TABLE IF EXISTS note; {NAMESAKE}")
        assert format_of(tmp_path) == "8"


def test_every_class_and_field_is_released_or_known_to_be_newer() -> None:
    """A further one belongs into _format_for() in query/catalog/storage.py."""
    tags = set(codec._tags().values()) - {"Relationship"}  # derived, and never stored
    today = {(tag, name) for tag in tags for name in ("", *codec._shape(tag).checks)}
    assert today >= fields_of("799e944") | fields_of("58bb956")
    assert today - fields_of("58bb956") == {("Column", "has_namesake")}
