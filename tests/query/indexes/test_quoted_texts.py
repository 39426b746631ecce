"""`->>` gives a value that JSON lacks without quotes, whatever an earlier release has stored."""

from __future__ import annotations

from datetime import UTC, date, datetime
from pathlib import Path
from uuid import UUID

import pytest
from bson import ObjectId

import phantomdb
from phantomdb.core.storage.limits import FORMAT_OF_TYPES
from tests.support.old_formats import keys_of_format

KEY = UUID(int=7)
BY_TEXT = "SELECT id FROM t WHERE o ->> 'v' = ? ORDER BY id"
DEFINITIONS = """
    CREATE TABLE t (id int PRIMARY KEY, o jsonb, made text GENERATED ALWAYS AS (o #>> '{v}') STORED);
    CREATE FUNCTION v(o jsonb) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RETURN o ->> 'v'; END $$;
    CREATE UNIQUE INDEX by_text ON t ((o ->> 'v'));
    CREATE INDEX ON t (v(o));
    CREATE INDEX ON t (id) WHERE o ->> 'v' > '2024';
    CREATE INDEX ON t USING gin (to_tsvector('simple', o ->> 'v'));
    INSERT INTO t SELECT g, jsonb_build_object('v', '1x' || g) FROM generate_series(10, 200) g"""


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (datetime(2024, 1, 5, tzinfo=UTC), "2024-01-05T00:00:00+00:00"),
        (KEY, str(KEY)),
        (ObjectId("ab" * 12), "ab" * 12),
        (b"a", "\\x61"),
        (float("inf"), "Infinity"),
        ('"a"', '"a"'),
    ],
)
def test_a_value_has_the_text_of_its_json_string(value: object, text: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.collection("c").insert_many([{"o": {"v": one}} for one in (value, *range(100))])
        db.collection("c").create_index("o.v")
        found = db.sql(
            "SELECT o #>> '{v}', jsonb_extract_path_text(o, 'v'), (SELECT value FROM jsonb_each_text(o)) "
            f"FROM c WHERE o ->> 'v' = '{text}'"
        )
        assert found.fetchall() == [(text,) * 3]


def write_as_0_3_0(folder: Path, *values: object) -> None:
    with phantomdb.open(folder) as db:
        with keys_of_format(FORMAT_OF_TYPES):
            db.sql(DEFINITIONS)
        for number, value in enumerate(values):
            db.sql("INSERT INTO t VALUES (?, ?)", [number, {"v": value}])
        assert db.sql("SELECT made FROM t WHERE id = 0").scalar() == f'"{KEY}"'


@pytest.mark.slow
@pytest.mark.parametrize("read_only", [True, False])
def test_indexes_with_quotes_answer_rightly_before_and_after_they_are_rebuilt(tmp_path: Path, read_only: bool) -> None:
    write_as_0_3_0(tmp_path, KEY, date(2024, 1, 5), '"1x10"')
    with phantomdb.open(tmp_path, read_only=read_only) as db:
        assert db.sql(BY_TEXT, [str(KEY)]).fetchall() == [(0,)]
        assert db.sql(BY_TEXT, ["1x10"]).fetchall() == [(10,)]
        assert "by_text" in str(db.sql(f"EXPLAIN {BY_TEXT}", ["1x10"]).fetchall())
        for clause in ("WHERE o ->> 'v' > '2024'", "WHERE v(o) = '2024-01-05'", "ORDER BY o ->> 'v' DESC LIMIT 1"):
            assert db.sql(f"SELECT id FROM t {clause}").fetchall() == [(1,)]
        if not read_only:
            assert db.sql("SELECT made FROM t WHERE id = 0").scalar() == str(KEY)
            with pytest.raises(phantomdb.errors.UniqueViolation):
                db.sql("INSERT INTO t VALUES (5, ?)", [{"v": str(KEY)}])
        db.verify()


def test_values_that_only_the_quotes_kept_apart_are_named(tmp_path: Path) -> None:
    write_as_0_3_0(tmp_path, KEY, str(KEY))
    with phantomdb.open(tmp_path) as db:
        assert db.sql(BY_TEXT, [str(KEY)]).fetchall() == [(0,), (1,)]
        assert str(KEY) in db.stats()["upkeep_error"]
        with pytest.raises(phantomdb.errors.UniqueViolation):
            db.sql("INSERT INTO t VALUES (5, ?)", [{"v": KEY}])
        db.sql("DELETE FROM t WHERE id = 1; REINDEX TABLE t")
        assert db.stats()["upkeep_error"] is None
        db.verify()
