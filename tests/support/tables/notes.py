"""The application that these tests share: notes that have owners and can be shared."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from phantomdb.core.errors import PhantomError

SUB = "current_setting('request.jwt.claims', true)::jsonb ->> 'sub'"
NOTES = f"""
    CREATE TABLE note (id integer PRIMARY KEY, owner text NOT NULL, title text UNIQUE CHECK (title <> 'bad'),
                       secret text);
    CREATE INDEX ON note (owner);
    CREATE TABLE share (note integer REFERENCES note ON DELETE CASCADE, reader text, PRIMARY KEY (note, reader));
    INSERT INTO note VALUES (1, 'ada', '1', 's1'), (2, 'bob', 'hidden', 's2'), (3, 'ada', '3', 's3');
    CREATE ROLE member;
    GRANT SELECT (id, owner, title), INSERT (id, owner, title), UPDATE (owner, title), DELETE ON note TO member;
    GRANT SELECT ON share TO member;
    ALTER TABLE note ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON note TO member USING (owner = {SUB});
"""
SHARING = f"""CREATE POLICY shared ON note FOR SELECT TO member
              USING (EXISTS (SELECT FROM share WHERE share.note = note.id AND reader = {SUB}))"""


def user(db: Any, name: str = "ada") -> Any:
    return db.session(role="member", claims={"sub": name})


def error_of(call: Callable[..., object], *arguments: Any, **named: Any) -> Any:
    try:
        call(*arguments, **named)
    except PhantomError as error:
        return error
    raise AssertionError(f"no error of {arguments}")


def state_of(session: Any, text: str, *parameters: object) -> str:
    """The SQLSTATE with which the statement fails."""
    state: str = error_of(session.sql, text, parameters).sqlstate
    return state


def ids(session: Any, text: str = "SELECT id FROM note ORDER BY id", *parameters: object) -> list[Any]:
    """The first column, which is the same when the statement is repeated and takes its fast path."""
    first, *others = [[row[0] for row in session.sql(text, parameters).fetchall()] for _ in range(3)]
    assert others == [first, first]
    return first
