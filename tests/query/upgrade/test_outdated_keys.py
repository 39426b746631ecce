"""Keys that a release has written in another format are built again, and until then serve no search wrongly."""

from __future__ import annotations

import tarfile
from pathlib import Path

import pytest

import phantomdb
from phantomdb.errors import UniqueViolation
from phantomdb.frontends.document.errors import DuplicateKey
from phantomdb.query.library.types import network
from phantomdb.query.tables import work
from phantomdb.query.values import collators
from tests.support.indexes import by_index, column, plan_of
from tests.support.old_formats import keys_of_format
from tests.support.paths import TESTS
from tests.support.waiting import until

SAMPLES = ("keys-799e944", "keys-f251e1f", "keys-format-5")
MOODS = "SELECT mood FROM feeling ORDER BY mood"
SEARCHES = {
    "by_mood": ("SELECT id FROM post WHERE mood > 'ok' ORDER BY mood, id LIMIT 2", [2, 5]),
    "by_doc": ("""SELECT id FROM post WHERE doc @> '{"k": 7}'""", [7]),
    "by_tags": ("SELECT id FROM post WHERE tags @> ARRAY['t8']", [8]),
    "by_title": ("SELECT id FROM post WHERE title LIKE '%st 299%'", [299]),
}


def unpacked(sample: str, folder: Path) -> Path:
    with tarfile.open(TESTS / "samples" / f"{sample}.tar.xz") as archive:
        archive.extractall(folder, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    return folder / "db"


@pytest.mark.slow
@pytest.mark.parametrize("sample", SAMPLES)
def test_opening_builds_the_indexes_again(tmp_path: Path, sample: str) -> None:
    with phantomdb.open(unpacked(sample, tmp_path)) as db:
        for index, (query, expected) in SEARCHES.items():
            assert by_index(db, index, query) == expected
        assert column(db, MOODS) == ["sad", "ok", "happy"] and "Sort" not in plan_of(db, MOODS)
        assert column(db, "SELECT mood FROM feeling WHERE note = 'c'") == ["happy"]
        db.sql("INSERT INTO post (id, mood) VALUES (301, 'ok')")
        db.verify()
    assert (tmp_path / "db" / "FORMAT").read_text().split()[0] == ("5" if sample == "keys-format-5" else "6")


@pytest.mark.parametrize("sample", SAMPLES)
def test_read_only_the_answers_are_right_without_a_rebuild(tmp_path: Path, sample: str) -> None:
    with phantomdb.open(unpacked(sample, tmp_path), read_only=True) as db:
        for query, expected in SEARCHES.values():
            assert column(db, query) == expected
        assert column(db, MOODS) == ["sad", "ok", "happy"]
        assert column(db, "SELECT mood FROM feeling WHERE mood >= 'ok' ORDER BY mood") == ["ok", "happy"]
        assert by_index(db, "by_mood", "SELECT count(*) FROM post WHERE mood = 'ok'") == [100]
        db.verify()


def test_a_large_table_gets_its_entries_in_the_background(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(work, "SMALL_TABLE_ROWS", 10)
    query, expected = SEARCHES["by_doc"]
    with phantomdb.open(unpacked("keys-f251e1f", tmp_path)) as db:
        assert column(db, query) == expected
        until(lambda: "index by_doc" in plan_of(db, query))
        assert column(db, query) == expected


@pytest.mark.slow
@pytest.mark.parametrize(("table", "index"), [("point", "point_at_key"), ("cell", "cell_pkey")])
def test_new_duplicates_lose_no_row_and_the_operator_is_told(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, table: str, index: str
) -> None:
    in_order = f"SELECT (at).a FROM {table} ORDER BY at"
    with phantomdb.open(unpacked("keys-f251e1f", tmp_path)) as db:
        assert column(db, in_order) == [1, 1, 9, 10]
        assert column(db, f"SELECT count(*) FROM {table} WHERE at = '(1,1)'::pair") == [2]
        assert f'index "{index}" of table "{table}" has an outdated format' in caplog.text
        assert "REINDEX" in db.stats()["upkeep_error"]
        with pytest.raises(UniqueViolation):
            db.sql(f"INSERT INTO {table} SELECT * FROM {table} WHERE (at).a = 9")
        with pytest.raises(UniqueViolation):
            db.sql(f"REINDEX INDEX {index}")
        db.sql("DELETE FROM point WHERE id = 4; DELETE FROM cell WHERE at::text = '(1,1.00)'; REINDEX SCHEMA public")
        assert db.stats()["upkeep_error"] is None
        assert by_index(db, index, f"SELECT (at).a FROM {table} WHERE at = '(1,1)'::pair") == [1]
        db.verify()


def test_outdated_keys_are_kept_up_until_they_are_built_again(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, durability="none") as db:
        with keys_of_format(3):
            db.sql("CREATE TABLE t (ip inet PRIMARY KEY, doc jsonb); CREATE INDEX by_doc ON t USING gin (doc)")
        db.sql("INSERT INTO t SELECT ('10.0.0.' || n)::inet, jsonb_build_object('k', n) FROM generate_series(1, 200) n")
        between = "SELECT host(ip) FROM t WHERE ip BETWEEN '10.0.0.9' AND '10.0.0.10' ORDER BY ip"
        assert column(db, between) == ["10.0.0.9", "10.0.0.10"]
        assert "t_pkey" not in plan_of(db, between)
        db._instance.rebuild_outdated()
        assert by_index(db, "t_pkey", between) == ["10.0.0.9", "10.0.0.10"]
        assert by_index(db, "by_doc", """SELECT host(ip) FROM t WHERE doc @> '{"k": 7}'""") == ["10.0.0.7"]


def test_a_new_version_of_icu_builds_the_indexes_of_collections_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with phantomdb.open(tmp_path, durability="none") as db:
        db.collection("people").create_index("name", unique=True, collation={"locale": "en", "strength": 2})
        db.collection("people").insert_one({"name": "Ada"})
    monkeypatch.setattr(collators, "VERSION", "next")
    with phantomdb.open(tmp_path) as db:
        db.collection("people").insert_one({"name": "Bob"})
        with pytest.raises(DuplicateKey):
            db.collection("people").insert_one({"name": "ADA"})


def test_a_new_version_of_a_type_s_keys_builds_them_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As when a library changes the order of a collation."""
    with phantomdb.open(tmp_path, durability="none") as db:
        db.sql("CREATE TABLE t (ip inet PRIMARY KEY, other inet UNIQUE)")
        db.sql("INSERT INTO t VALUES ('1.0.0.1', '1.0.0.2'), ('1.0.0.2', '1.0.0.1')")
    before = network.Inet.key
    monkeypatch.setattr(network.Inet, "key_version", "next")
    monkeypatch.setattr(network.Inet, "key", lambda self, value: b"new" + before(self, value))
    query = "SELECT host(ip) FROM t WHERE other = '1.0.0.1' AND ip = '1.0.0.2'"
    with phantomdb.open(tmp_path, read_only=True) as db:
        assert column(db, query) == ["1.0.0.2"]
    with phantomdb.open(tmp_path) as db:
        assert by_index(db, "t_pkey", query) == ["1.0.0.2"]
        db.verify()
