"""Two databases that differ only in what a user may not see give that user the same answers, errors included."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.query.execution.queries import QueryExecutor
from tests.support.tables.notes import SUB, user

SCHEMA = f"""
    CREATE TABLE t (id integer PRIMARY KEY, owner text NOT NULL, n integer, word text, secret integer);
    CREATE INDEX ON t (n); CREATE INDEX ON t (word); CREATE VIEW mine AS SELECT id, n, word FROM t WHERE owner = {SUB};
    CREATE ROLE member; GRANT SELECT (id, owner, n, word), UPDATE (n, word), DELETE ON t TO member;
    GRANT SELECT ON mine TO member; ALTER TABLE t ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON t USING (owner = {SUB})"""
CONDITIONS = (
    "id = {0}",
    "id > {0}",
    "n = {0}",
    "n < {0}",
    "100 / (n - {0}) > 1",
    "word::integer > {0}",
    "id = {0} AND 1 / 0 = n",
    "n + 2147483640 > {0}",
    "word LIKE 'x%'",
    "sqrt(n - 1) > 1",
    "n IS NULL",
    "id IN (SELECT n FROM t)",
    "n = (SELECT id FROM t WHERE n > {0})",
    "id = {0} AND word::date IS NULL",
)
STATEMENTS = (
    "SELECT id, n FROM t WHERE {0} ORDER BY id",
    "SELECT count(*), max(n) FROM t WHERE {0}",
    "SELECT * FROM mine WHERE {0} ORDER BY id",
    "UPDATE t SET n = n WHERE {0}",
    "SELECT id FROM t JOIN (SELECT id FROM t) other USING (id) WHERE {0} ORDER BY 1",
    "DELETE FROM t WHERE {0} AND id % 7 = 0 RETURNING id",
    "SELECT secret FROM t WHERE {0}",
)


def answer(call: Callable[[], object]) -> str:
    try:
        return repr(call())
    except PhantomError as error:
        return f"{error.code} {error}"


def answers(seed: int, hidden: Random) -> list[str]:
    random = Random(seed)
    with phantomdb.open(":memory:") as db:
        db.sql(SCHEMA)
        for key in range(40):
            if random.random() < 0.3:
                db.sql("INSERT INTO t VALUES (?, 'ada', ?, '5', ?)", [key, random.randint(1, 7), hidden.randrange(9)])
            elif hidden.random() < 0.7:
                db.sql("INSERT INTO t VALUES (?, 'bob', ?, 'x', 0)", [key, hidden.choice([None, *range(-3, 40)])])
        ada = user(db)
        notes, feed = ada.collection("t"), ada.changes("t")

        def sql(text: str) -> Any:
            result = ada.sql(text)
            return result.fetchall(), result.row_count

        calls: list[Callable[[], object]] = []
        for turn in range(40):
            number = random.randrange(40)
            text = random.choice(STATEMENTS).format(random.choice(CONDITIONS).format(number))
            where = random.choice(
                [
                    {"_id": number},
                    {"n": {"$lt": number}},
                    {"secret": number % 9},
                    {"word": "x"},
                    {"$expr": {"$gt": [{"$divide": [1, {"$subtract": ["$n", number]}]}, 0]}},
                ]
            )
            calls += [
                partial(sql, f"SET phantomdb.executor = {'vector' if turn % 4 == 0 else 'row'}"),
                partial(sql, text),
                partial(sql, text),
                partial(notes.count_documents, where),
                partial(notes.find_one, where, sort=[("id", 1)]),
                notes.estimated_document_count,
                partial(ada.graphql, f"{{ t(where: {{n: {{lt: {number}}}}}, orderBy: {{id: ASC}}) {{ id n }} }}"),
            ]
        found = list(map(answer, calls))
        db.sql("UPDATE t SET word = 'last'")
        with feed:
            while (batch := feed.next(0)) is not None:
                found.append(repr(batch.changes))
        return found


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.seeds(2)
def test_hidden_rows_change_no_answer(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    by_rows, runs = QueryExecutor._by_rows, set()

    def noted(executor: QueryExecutor, *arguments: Any, **named: Any) -> Any:
        rows = by_rows(executor, *arguments, **named)
        runs.add((executor.session.settings.only_executor, "vector" if rows is None else "row"))
        return rows

    monkeypatch.setattr(QueryExecutor, "_by_rows", noted)
    first = answers(seed, Random(1000 + seed))
    assert runs >= {("row", "row"), ("vector", "vector")}, "each executor was asked for, and has run"
    assert first == answers(seed, Random(2000 + seed))
    assert not [
        text
        for text in first
        if text.startswith(("undefined", "syntax", "invalid_parameter", "feature")) or "'errors'" in text
    ]
    assert "last" in first[-1]
