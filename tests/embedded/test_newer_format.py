"""A definition that the released version cannot read raises the folder's format, and waits for a cluster's finalize."""

from __future__ import annotations

from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.catalog import codec, newer
from phantomdb.query.errors import FeatureNotSupported
from tests.support.paths import TESTS

OLD = "CREATE TABLE t (id serial PRIMARY KEY, name text UNIQUE CHECK (name <> '')); CREATE VIEW v AS TABLE t"
NEWER = (
    "CREATE ROLE member",
    "GRANT SELECT ON v TO PUBLIC",
    "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
    "CREATE TABLE p (n int) PARTITION BY RANGE (n)",
    "CREATE TYPE pair AS (a int, b int)",
    "CREATE TABLE h (n int PRIMARY KEY) PARTITION BY HASH (n)",
)


def format_of(folder: Path) -> str:
    return (folder / "FORMAT").read_text().split()[0]


@pytest.mark.parametrize("text", NEWER)
def test_a_newer_definition_raises_the_format_of_folder_and_copies(tmp_path: Path, text: str) -> None:
    with phantomdb.open(tmp_path / "db", durability="none") as db:
        db.store.allowed_format = lambda: 2
        db.sql(OLD)
        with pytest.raises(FeatureNotSupported, match="cluster finalize"):
            db.sql(text)
        del db.store.allowed_format
        db.sql("CREATE INDEX ON t (name, id)")
        assert format_of(tmp_path / "db") == "1"
        db.sql(text)
        db.checkpoint(tmp_path / "copy")
    phantomdb.open(tmp_path / "db", replicated=True).close()
    assert format_of(tmp_path / "db") == format_of(tmp_path / "copy") == "3"


def test_every_class_and_field_is_released_or_known_to_be_newer() -> None:
    lines = (TESTS / "samples" / "catalog-799e944.txt").read_text().splitlines()
    released = {tag: set(names) for tag, *names in map(str.split, lines)}
    released["Sequence"].add("restart_counter")  # it is stored in a row of its own, never in the object
    released["Database"].add("usages")  # likewise
    released["Function"].add("is_revoked")  # likewise
    apart = {"Usage", *(tag for tag in codec._tags().values() if tag.startswith("resolved."))}  # likewise
    assert set(codec._tags().values()) - released.keys() - apart == newer._CLASSES | newer._CLASSES_5 | newer._CLASSES_6
    formats = newer._FIELDS, newer._FIELDS_5, newer._FIELDS_6, newer._FIELDS_8
    assert {tag: added for tag, names in released.items() if (added := codec._shape(tag).checks.keys() - names)} == {
        tag: {name for fields in formats for name in fields.get(tag, ())}
        for tag in released.keys() & set().union(*formats)
    }


def test_what_only_describes_is_left_out_until_the_upgrade_is_finalized(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, durability="none") as db:
        db.store.allowed_format = lambda: 2
        db.sql("""CREATE EXTENSION pgcrypto; CREATE TABLE d (a varchar COLLATE "C", b json, c oid[] DEFAULT '{}');
                  CREATE INDEX i ON d USING hash (a text_ops); COMMENT ON INDEX i IS 'x'; COMMENT ON TABLE d IS 'kept';
                  ALTER TABLE d ADD CHECK (a <> '') NOT VALID; CREATE VIEW v AS SELECT b, a::name FROM d""")
    assert format_of(tmp_path) == "1"
    with phantomdb.open(tmp_path, durability="none") as db:
        assert db.sql("SELECT count(*), obj_description('d'::regclass) FROM v").fetchone() == (0, "kept")


def test_an_extension_in_a_schema_waits_until_the_upgrade_is_finalized(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, durability="none") as db:
        db.store.allowed_format = lambda: 3
        db.sql("CREATE SCHEMA tools; CREATE EXTENSION pgcrypto; COMMENT ON EXTENSION pgcrypto IS 'as a dump does'")
        for text in ("CREATE EXTENSION unaccent", "ALTER EXTENSION pgcrypto SET SCHEMA tools"):
            with pytest.raises(FeatureNotSupported, match="finalize"):
                db.sql(text)
        db.sql("DROP EXTENSION pgcrypto")
