"""Another package adds an index method in one file, with nothing but phantomdb.plugin, and SQL uses it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import pytest

import phantomdb
from phantomdb.errors import FeatureNotSupported, InvalidParameterValue, NotInThatState, UndefinedObject
from phantomdb.plugin import (
    TEXT,
    EntryReader,
    IndexMethod,
    Kind,
    OperatorClass,
    OrderedKeys,
    Part,
    Search,
    Type,
    register_index_method,
    register_operator_class,
)
from phantomdb.query.indexes import registry


class Endings(IndexMethod):
    """Finds texts by their last letter, for LIKE '%ing'."""

    name, option_names = "endings", frozenset({"colour", "size"})

    def check_options(self, options: Mapping[str, str]) -> None:
        if not options.get("size", "1").isdigit():
            raise InvalidParameterValue("size must be a number")

    def key_types(self, parts: Sequence[Part]) -> list[Type]:
        return [TEXT]

    def entries(self, parts: Sequence[Part], values: Sequence[Any]) -> list[tuple[str]]:
        return [(values[0][-1],)] if values[0] else []

    def scan(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], searches: Sequence[Search]
    ) -> Iterable[bytes] | None:
        last = searches[0].values[0][-1:]
        return reader.row_keys(keys.prefix_of([last])) if last.isalpha() else None


class TextEndings(OperatorClass):
    name, structure, operators = "text_endings_ops", "endings", frozenset({"like"})

    def takes(self, type_: Type) -> bool:
        return type_.kind is Kind.TEXT


register_index_method(Endings())
register_operator_class(TextEndings())


@pytest.fixture
def words(db: phantomdb.Database) -> phantomdb.Database:
    db.sql("CREATE TABLE word (id int PRIMARY KEY, text varchar(20))")
    db.sql("INSERT INTO word SELECT n, 'word ' || n FROM generate_series(10, 500) n")
    db.sql("INSERT INTO word VALUES (1, 'sing'), (2, 'song'), (3, NULL)")
    db.sql("CREATE INDEX ending ON word USING endings (text)")
    return db


def ids(db: phantomdb.Database, pattern: str | None) -> list[int]:
    return [row[0] for row in db.sql("SELECT id FROM word WHERE text LIKE ? ORDER BY id", [pattern])]


def test_sql_searches_by_the_method(words: phantomdb.Database) -> None:
    plan = [row[0].strip() for row in words.sql("EXPLAIN SELECT id FROM word WHERE text LIKE '%ing'")]
    assert "Access: index ending of word: search by like" in plan
    assert (ids(words, "%ing"), ids(words, "s%"), ids(words, None)) == ([1], [1, 2], [])
    words.sql("UPDATE word SET text = 'ring' WHERE id = 3; DELETE FROM word WHERE text LIKE 'sing'")
    assert ids(words, "%ing") == [3]
    assert words.verify()["index_entries"] == 493


def test_the_catalog_shows_the_method(words: phantomdb.Database) -> None:
    assert words.sql(
        "SELECT amname FROM pg_am a JOIN pg_class c ON relam = a.oid WHERE relname = 'ending'"
    ).fetchall() == [("endings",)]


def test_the_method_has_options(words: phantomdb.Database) -> None:
    words.sql("CREATE INDEX i ON word USING endings (text) WITH (colour = 'red', size = 3, fillfactor = 70)")
    words.sql("CREATE TABLE other (LIKE word INCLUDING ALL)")
    shown = words.sql("SELECT pg_get_indexdef(oid), reloptions FROM pg_class WHERE reloptions IS NOT NULL")
    assert [(text.partition("WITH")[2], listed) for text, listed in shown] == 2 * [
        (" (colour=red, size='3')", ["colour=red", "size=3"])
    ]
    for option in ("size = big", "shape = round"):
        with pytest.raises(InvalidParameterValue):
            words.sql(f"CREATE INDEX ON word USING endings (text) WITH ({option})")


def test_what_the_method_cannot_index_is_refused(words: phantomdb.Database) -> None:
    with pytest.raises(UndefinedObject, match="no operator class"):
        words.sql("CREATE INDEX ON word USING endings (id)")
    with pytest.raises(UndefinedObject, match='operator class "other_ops" does not exist'):
        words.sql("CREATE INDEX ON word USING endings (text other_ops)")
    with pytest.raises(FeatureNotSupported, match="unique"):
        words.sql("CREATE UNIQUE INDEX ON word USING endings (text)")


def test_without_the_method_the_table_is_read_but_not_written(
    words: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delitem(registry._methods, "endings")
    words.sql("COMMENT ON TABLE word IS 'a new definition has a new layout'")
    assert ids(words, "%ing") == [1]
    with pytest.raises(NotInThatState, match='"endings" is not registered'):
        words.sql("INSERT INTO word VALUES (4, 'king')")
    assert words.verify()["unchecked_indexes"] == 1
    words.sql("DROP INDEX ending; INSERT INTO word VALUES (4, 'king')")


def test_a_condition_above_a_policy_searches_and_tells_of_no_hidden_row(
    words: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    words.sql("CREATE ROLE guest; GRANT SELECT ON word TO guest; ALTER TABLE word ENABLE ROW LEVEL SECURITY")
    words.sql("CREATE POLICY odd ON word USING (id % 2 = 1); ANALYZE word")
    searched, scan = [], Endings.scan
    monkeypatch.setattr(Endings, "scan", lambda *arguments: searched.append(1) or scan(*arguments))
    with words.session() as session:
        session.sql("SET ROLE guest")
        assert session.sql("SELECT id FROM word WHERE 1 / (id - 2) < 9 AND text LIKE '%ng'").fetchall() == [(1,)]
    assert searched
