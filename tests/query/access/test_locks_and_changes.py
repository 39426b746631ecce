"""Rights and policies reach the locks and changes inside a statement."""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.tables.notes import SHARING, ids, state_of, user

pytestmark = pytest.mark.variants("workers")

VIEWS = """CREATE VIEW titles AS SELECT id, title FROM note;
    CREATE VIEW own_titles WITH (security_invoker) AS SELECT id, title FROM note;
    CREATE VIEW readers AS SELECT note.id, reader FROM note JOIN share ON share.note = note.id;
    INSERT INTO share VALUES (2, 'ada'); GRANT SELECT ON titles, own_titles, readers TO member"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "WITH gone AS (DELETE FROM share) SELECT 1",
        "WITH gone AS (DELETE FROM note RETURNING secret) SELECT 1",
        "WITH hidden AS (SELECT secret FROM note), up AS (UPDATE note SET title = (TABLE hidden LIMIT 1)) SELECT 1",
        "WITH new AS (INSERT INTO note (id, owner) VALUES (9, 'bob')) SELECT 1",
        "UPDATE note SET title = 'x' WHERE id = 1 RETURNING (SELECT secret FROM note o WHERE o.id = note.id)",
        "SELECT (SELECT reader FROM share FOR UPDATE)",
        "DELETE FROM note WHERE id IN (SELECT note FROM share FOR SHARE)",
        "SELECT id FROM titles FOR UPDATE",
    ],
)
def test_each_part_of_a_statement_needs_its_rights(db: Any, text: str) -> None:
    db.sql(VIEWS)
    assert state_of(user(db), text) == "42501"


def test_policies_hide_rows_from_each_part(db: Any) -> None:
    db.sql(f"{VIEWS}; {SHARING}")
    ada = user(db)
    assert ids(ada) == [1, 2, 3]
    assert ids(ada, "WITH own AS (SELECT id FROM note FOR UPDATE) SELECT id FROM own ORDER BY id") == [1, 3]
    assert ids(ada, "WITH up AS (UPDATE note SET owner = owner RETURNING id) SELECT id FROM up ORDER BY id") == [1, 3]
    counted = "UPDATE note SET owner = owner WHERE id = ? RETURNING (SELECT count(*) FROM note o WHERE o.id >= note.id)"
    assert ids(user(db, "bob"), counted, 2) == [1]


@pytest.mark.parametrize(("view", "wanted"), [("titles", 3), ("own_titles", 3), ("readers", 2)])
def test_a_lock_reaches_the_tables_of_a_view(db: Any, view: str, wanted: int) -> None:
    db.sql(f"{VIEWS}; GRANT UPDATE ON {view} TO member")
    ada = user(db)
    ada.sql("BEGIN")
    assert ids(ada, f"SELECT id FROM (SELECT id FROM {view}) x ORDER BY id DESC LIMIT 1 FOR UPDATE") == [wanted]
    assert {1, 2, 3} - set(ids(db, "SELECT id FROM note FOR UPDATE SKIP LOCKED")) == {wanted}
    ada.sql("ROLLBACK")
