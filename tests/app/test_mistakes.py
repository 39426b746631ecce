"""A mistake in a Python function reaches a role as an id, on every way in. Its message is the admin's."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, NamedTuple

import pyarrow as pa
import pytest
from pydantic import PositiveInt

import phantomdb
from phantomdb import errors
from tests.support.server.served import client_of

SCHEMA = """CREATE ROLE member; CREATE TABLE item (id int PRIMARY KEY); INSERT INTO item VALUES (1), (2);
CREATE FUNCTION as_owner() RETURNS bigint LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN RETURN crash(1); END $$;
CREATE FUNCTION caught() RETURNS text LANGUAGE plpgsql AS
    $$ BEGIN RETURN crash(1); EXCEPTION WHEN external_routine_exception THEN RETURN SQLERRM; END $$;
CREATE TABLE checked (id int PRIMARY KEY, n int CHECK (crash(n) > 0));
GRANT ALL ON item, checked TO member; GRANT EXECUTE ON FUNCTION as_owner, caught TO PUBLIC"""
app = phantomdb.App()
public = app.function(roles=["public"], volatility="immutable")


class Pair(NamedTuple):
    one: int
    other: int


class Lazy:
    @property
    def one(self) -> int:
        raise ValueError("secret")


@public
def crash(n: int) -> int:
    raise ValueError("secret")


@public
def refuse(n: PositiveInt) -> int:
    raise errors.UndefinedObject("on purpose")


@public
def batch(n: pa.Int64Array, is_result: pa.BooleanArray) -> pa.Int64Array:
    if is_result[0].as_py():
        return [1, "secret"]
    raise ValueError("secret")


@public
def pairs(how: str) -> Iterator[Pair]:
    yield Pair(1, 2)
    yield {"short": ("secret",), "lazy": Lazy()}[how]


@public
def wrong() -> int:
    return type("secret", (), {})()


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:", app=app) as db:
        db.sql(SCHEMA)
        yield db


def require_only_id(message: str, caplog: pytest.LogCaptureFixture) -> None:
    match = re.fullmatch("internal error; the log has it as ([0-9a-f]{16})", message)
    assert match, message
    assert "secret" in next(record.exc_text for record in caplog.records if match[1] in record.getMessage())


@pytest.mark.parametrize(
    "text",
    [
        "SELECT crash(1)",
        "SELECT sum(crash(id)) FROM item",
        "SET phantomdb.executor = vector; SELECT sum(crash(id)) FROM item",
        "SET phantomdb.executor = vector; SELECT batch(id, id > 0) FROM item",
        "SELECT batch(1, false)",
        "SELECT * FROM pairs('secret')",
        "SELECT * FROM pairs('short')",
        "SELECT * FROM pairs('lazy')",
        "SELECT wrong()",
        "SELECT as_owner()",
        "BEGIN ISOLATION LEVEL READ COMMITTED; DECLARE c CURSOR FOR SELECT crash(id) FROM item; FETCH ALL c",
    ],
)
def test_a_role_gets_an_id_and_the_admin_the_message(db: phantomdb.Database, caplog: Any, text: str) -> None:
    with db.session() as admin, pytest.raises(errors.QueryError, match="secret"):
        admin.sql(text).fetchall()
    for role in ("member", "writer", "reader"):
        with db.session(role=role) as session, pytest.raises(errors.PythonFunctionFailed) as caught:
            session.sql(text).fetchall()
        require_only_id(str(caught.value), caplog)


def test_a_routine_catches_only_the_id(db: phantomdb.Database, caplog: Any) -> None:
    assert "secret" in db.sql("SELECT caught()").scalar()
    require_only_id(db.sql("SET ROLE member; SELECT caught()").scalar(), caplog)


def test_a_function_keeps_its_wrong_statement_from_a_role(db: phantomdb.Database, caplog: Any) -> None:
    db.create_function("lookup", lambda: db.sql("SELECT secret FROM item").scalar(), roles=["member"])
    with db.session(role="member") as session, pytest.raises(errors.PythonFunctionFailed) as caught:
        session.sql("SELECT lookup()")
    require_only_id(str(caught.value), caplog)


def test_an_error_on_purpose_and_a_wrong_argument_stay_visible(db: phantomdb.Database, caplog: Any) -> None:
    with db.session(role="member") as session:
        with pytest.raises(errors.UndefinedObject, match="on purpose"):
            session.sql("SELECT refuse(1)")
        with pytest.raises(errors.InvalidParameterValue, match="greater than 0"):
            session.sql("SELECT refuse(0)")
    assert "has failed" not in caplog.text


def test_documents_and_live_queries_get_only_the_id(db: phantomdb.Database, caplog: Any) -> None:
    with db.session(role="member") as session:
        with pytest.raises(phantomdb.PhantomError) as caught:
            session.collection("checked").insert_one({"id": 1, "n": 1})
        assert "secret" not in f"{caught.value} {getattr(caught.value, 'details', '')}"
        assert "the log has it as" in str(caught.value)
        with pytest.raises(errors.PythonFunctionFailed) as failed, session.live("SELECT crash(id) FROM item") as live:
            next(iter(live))
        require_only_id(str(failed.value), caplog)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "body"),
    [("/sql", {"sql": "SELECT crash(1)"}), ("/collections/checked/insert_one", {"document": {"id": 1, "n": 1}})],
)
def test_http_gives_a_role_only_the_id(db: phantomdb.Database, caplog: Any, path: str, body: object) -> None:
    with client_of(db) as client:
        assert "secret" in client.post(path, json=body).text
        answer = client.post(path, json=body, headers={"PhantomDB-Role": "member"})
    assert "secret" not in answer.text
    require_only_id(answer.json()["error"]["message"], caplog)
