"""dir() of an object that users hold shows what the manual has. Other attributes need an underscore, or hide()."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack, closing
from typing import Any

import pytest
from pymongo import change_stream, collection, command_cursor, cursor, database

import phantomdb
from phantomdb import dbapi
from tests.support.paths import ROOT
from tests.support.server.served import shared_database

DOCS = ROOT / "docs"
FOR_CONTRIBUTORS = {"architecture", "consensus", "formats", "formats-catalog", "protocol", "queries", "status"}

PEP_249_CONNECTION = """
    close commit rollback cursor Warning Error InterfaceError DatabaseError DataError OperationalError IntegrityError
    InternalError ProgrammingError NotSupportedError""".split()
PEP_249_CURSOR = """
    description rowcount callproc close execute executemany fetchone fetchmany fetchall nextset arraysize setinputsizes
    setoutputsize connection lastrowid""".split()
# Snapshot is an extension type, which hide() cannot change.
SNAPSHOT_INTERNALS = ["changed_since", "check_open", "engine"]


def documented_names() -> set[str]:
    """The names that the manual and its examples have as `name`, .name or name(...)."""
    pages = [
        page for page in DOCS.glob("*/*.md") if page.stem not in FOR_CONTRIBUTORS and page.parent.name != "decisions"
    ]
    text = "\n".join(page.read_text("utf-8") for page in [*pages, *DOCS.glob("examples/**/*.py")])
    return set(re.findall(r"(?<=`)\w+(?=[`(=])|(?<=\.)\w+\b(?![./]\w)|(?<=\bdb\.)\w+|(?<=\btxn\.)\w+", text))


@pytest.fixture(params=["open", "connect"])
def held(request: pytest.FixtureRequest) -> Iterator[list[tuple[Any, list[str]]]]:
    """The objects that users hold, each with the names that need not be in the manual."""
    with ExitStack() as stack:

        def closed_later(thing: Any) -> Any:
            return stack.enter_context(closing(thing))

        target = ":memory:" if request.param == "open" else stack.enter_context(shared_database())
        db = closed_later(getattr(phantomdb, request.param)(target))
        connection = closed_later(dbapi.connect(target))
        db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
        items, transaction = db.collection("item"), stack.enter_context(db.transaction())
        ours = [
            db,
            db.kv,
            transaction,
            transaction.kv,
            db.sql("SELECT 1"),
            db.graphql("{ __typename }"),
            closed_later(db.live("SELECT id FROM item")),
            closed_later(db.changes()),
        ]
        yield [
            *((thing, []) for thing in ours),
            (closed_later(db.kv.snapshot()), SNAPSHOT_INTERNALS if request.param == "open" else []),
            (db.documents, dir(database.Database)),
            (items, dir(collection.Collection)),
            (items.find(), dir(cursor.Cursor)),
            (items.aggregate([]), dir(command_cursor.CommandCursor)),
            (closed_later(items.watch()), dir(change_stream.ChangeStream)),
            (connection, PEP_249_CONNECTION),
            (connection.cursor(), PEP_249_CURSOR),
        ]


@pytest.mark.slow
def test_public_attributes_are_in_the_manual(held: list[tuple[Any, list[str]]]) -> None:
    names = documented_names()
    unknown = {
        f"{type(thing).__name__}.{name}"
        for thing, exempt in held
        for name in dir(thing)
        if not name.startswith("_") and name not in names and name not in exempt
    }
    assert not unknown, " ".join(sorted(unknown))
