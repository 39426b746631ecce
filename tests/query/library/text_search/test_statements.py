"""Text search where PostgreSQL cannot judge it: refusals, other ways in, and the rights of ts_stat()."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.query.errors import FeatureNotSupported, InsufficientPrivilege, InvalidObjectDefinition

STATISTICS = "SELECT word FROM ts_stat('SELECT words FROM note') ORDER BY word"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("""
            CREATE TABLE note (id int PRIMARY KEY, body text, words tsvector);
            CREATE TRIGGER words BEFORE INSERT OR UPDATE ON note
                FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger(words, 'pg_catalog.english', body);
            INSERT INTO note VALUES (1, 'cups'), (2, 'secrets')""")
        yield database


@pytest.mark.parametrize(
    ("statement", "name"),
    [
        ("CREATE TEXT SEARCH DICTIONARY d (TEMPLATE = simple)", "TEXT SEARCH DICTIONARY"),
        ("CREATE TEXT SEARCH TEMPLATE t (LEXIZE = dsimple_lexize)", "TEXT SEARCH TEMPLATE"),
        ("ALTER TEXT SEARCH CONFIGURATION english DROP MAPPING FOR url", "TEXT SEARCH CONFIGURATION"),
        ("ALTER TEXT SEARCH DICTIONARY english_stem (StopWords)", "TEXT SEARCH DICTIONARY"),
        ("DROP TEXT SEARCH CONFIGURATION english", "TEXT SEARCH CONFIGURATION"),
        ("CREATE EXTENSION vector; CREATE TABLE t (v sparsevec(3))", "sparsevec"),
    ],
)
def test_what_is_missing_is_refused_by_name(db: phantomdb.Database, statement: str, name: str) -> None:
    with pytest.raises(FeatureNotSupported, match=name):
        db.sql(statement)


@pytest.mark.parametrize(
    ("event", "texts"), [("AFTER INSERT", ", body"), ("BEFORE DELETE", ", body"), ("BEFORE INSERT", "")]
)
def test_a_trigger_that_could_set_no_vector_is_refused(db: phantomdb.Database, event: str, texts: str) -> None:
    call = f"tsvector_update_trigger(words, 'pg_catalog.simple'{texts})"
    with pytest.raises(InvalidObjectDefinition):
        db.sql(f"CREATE TRIGGER t {event} ON note FOR EACH ROW EXECUTE FUNCTION {call}")


def test_repeated_statements_fire_the_trigger_and_see_new_rows(db: phantomdb.Database) -> None:
    for word in ("ant", "bee", "cat", "dog"):
        db.sql("UPDATE note SET body = ? WHERE id = ?", [f"{word}s", 1])
        assert db.sql(STATISTICS).fetchall() == [(word,), ("secret",)]


def test_statistics_are_computed_in_the_thread_of_their_transaction(db: phantomdb.Database) -> None:
    assert ("Executor: rows",) in db.sql(f"EXPLAIN {STATISTICS}").fetchall()


def test_repeated_statements_follow_the_default_configuration(db: phantomdb.Database) -> None:
    for name, count in [("english", 1), ("simple", 0)] * 2:
        db.sql(f"SET default_text_search_config = {name}")
        for _ in range(3):
            assert len(db.sql("SELECT id FROM note WHERE id = 1 AND words @@ to_tsquery(?)", ["cups"])) == count


def test_statistics_are_of_the_rows_that_the_caller_may_see(db: phantomdb.Database) -> None:
    assert db.sql(STATISTICS).fetchall() == [("cup",), ("secret",)]
    db.sql("CREATE ROLE guest; GRANT CREATE ON SCHEMA public TO guest; SET ROLE guest")
    with pytest.raises(InsufficientPrivilege):
        db.sql(STATISTICS)
    db.sql("""RESET ROLE; GRANT SELECT ON note TO guest; ALTER TABLE note ENABLE ROW LEVEL SECURITY;
        CREATE POLICY first ON note USING (id = 1); SET ROLE guest""")
    assert db.sql(STATISTICS).fetchall() == [("cup",)]
    for query in (STATISTICS, "SELECT ts_stat('TABLE t')::text", "SELECT ts_rewrite('a', 'TABLE t')"):
        with pytest.raises(InsufficientPrivilege, match="store a call"):  # the admin might read the view
            db.sql(f"CREATE VIEW v AS {query}")
    db.sql("CREATE VIEW v AS SELECT ts_rewrite(to_tsquery(body), 'cup', 'mug') FROM note")
