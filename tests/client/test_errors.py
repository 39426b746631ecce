"""An error arrives as it was raised: its class, its text and every field."""

from __future__ import annotations

import subprocess
import sys
from contextlib import closing
from typing import Any

import pytest

import phantomdb
from phantomdb import dbapi
from phantomdb.core import errors
from phantomdb.protocol.errors import described, error_of
from phantomdb.protocol.values import packed, unpacked
from phantomdb.query import errors as query_errors
from tests.support.server.relays import Served

KINDS = [
    kind
    for module in (errors, query_errors)
    for kind in vars(module).values()
    if isinstance(kind, type) and issubclass(kind, errors.PhantomError) and kind.__module__ == module.__name__
]
FIELDS = (
    "code",
    "sqlstate",
    "retry",
    "position",
    "table",
    "column",
    "constraint",
    "detail",
    "hint",
    "path",
    "offset",
    "errno",
)


def fields_of(error: Any) -> dict[str, Any]:
    return {name: getattr(error, name, None) for name in FIELDS} | {"text": str(error)}


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.__name__)
def test_each_error_arrives_with_all_its_fields(kind: Any) -> None:
    if issubclass(kind, query_errors.QueryError):
        error = kind("no", position=3, table="t", column="c", constraint="k", detail="d")
    else:
        error = kind("no", path="/file", offset=7, errno=5)
    error.sqlstate, error.hint, error.added_later = "45000", "try less", 2
    arrived: Any = error_of(unpacked(packed(described(error))))
    assert fields_of(arrived) == fields_of(error) and arrived.added_later == 2
    assert isinstance(arrived, kind) or "code" not in vars(kind)


@pytest.mark.parametrize(
    "text",
    [
        (
            "DO $$ BEGIN RAISE EXCEPTION 'sold out' "
            "USING ERRCODE = 'P0099', DETAIL = 'of cups', HINT = 'take a pot'; END $$"
        ),
        (
            "DO $$ BEGIN RAISE unique_violation "
            "USING MESSAGE = 'twice', CONSTRAINT = 'k', TABLE = 't', COLUMN = 'c'; END $$"
        ),
        "INSERT INTO item VALUES (1, 0), (1, 0)",
        "SELECT nothing FROM item",
    ],
)
def test_connect_raises_the_same_error_as_open(served: Served, text: str) -> None:
    raised = []
    with phantomdb.connect(served.url) as db, closing(dbapi.connect(served.url)) as connection:
        for one in (served.database, db):
            with pytest.raises(phantomdb.PhantomError) as error:
                one.sql(text)
            raised.append((type(error.value), fields_of(error.value)))
        with pytest.raises(dbapi.Error) as translated:
            connection.execute(text)
    assert raised[0] == raised[1] and translated.value.sqlstate == raised[0][1]["sqlstate"]
    assert translated.value.diag.message_hint == raised[0][1]["hint"]


@pytest.mark.slow
def test_an_error_of_documents_has_its_class_after_an_error_of_sql(served: Served) -> None:
    program = f"""
import contextlib, phantomdb
with phantomdb.connect({served.url!r}) as db:
    with contextlib.suppress(phantomdb.PhantomError):
        db.sql("SELECT 1 / 0")
    db["note"].insert_one({{"_id": 1, "name": "ann"}})
    try:
        db["note"].update_one({{"_id": 1}}, {{"$inc": {{"name": 1}}}})
    except phantomdb.PhantomError as error:
        print(error.code)
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "14\n"
