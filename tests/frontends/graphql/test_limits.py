"""What the limits count: lists without a limit, aliases, introspection; and the memory of cached documents."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from graphql import get_introspection_query

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.embedded.database import Database
from phantomdb.frontends.graphql.limits import Limits

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def db() -> Iterator[Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        database.sql(
            """CREATE TABLE author (id integer PRIMARY KEY);
            CREATE TABLE post (id integer PRIMARY KEY, author_id integer REFERENCES author)"""
        )
        yield database


def error_of(db: Database, text: str, limits: Limits) -> tuple[str, str] | None:
    """(code, message)"""
    graphql = db.session().frontend("graphql")
    graphql.limits = limits
    errors = graphql.execute(text).errors
    return errors and (errors[0]["extensions"]["code"], errors[0]["message"])


def aliases(count: int, field: str) -> str:
    return " ".join(f"a{number}: {field}" for number in range(count))


def test_three_lists_without_limits_are_no_costly_query(db: Database) -> None:
    text = "{ author%s { post%s { author { post%s { id authorId } } } } }"
    assert error_of(db, text % ("", "", ""), Limits(cost=2_000_000)) is None
    error = error_of(db, text % (("(limit: 100)",) * 3), Limits(cost=2_000_000))
    assert error is not None and error[0] == "query_too_costly" and "smaller `limit`" in error[1]


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (f"{{ __schema {{ types {{ {aliases(101, 'name')} }} }} }}", "too_many_fields"),
        (f"{{ {aliases(60, '__schema { description }')} }}", "too_many_fields"),
        (f'{{ __type(name: "Query") {{ {aliases(101, "__typename")} }} }}', "too_many_fields"),
        (f"{{ author {{ {aliases(101, '__typename')} }} }}", "too_many_fields"),
        (f"{{ __schema {{ types {{ {aliases(50, 'name')} }} }} }}", "query_too_costly"),
        ("{ __schema { types { inputFields { type { inputFields { name description } } } } } }", "query_too_costly"),
    ],
    ids=["fields", "roots", "__typename of a type", "__typename of a row", "values", "types inside types"],
)
def test_introspection_that_multiplies_its_answer_is_counted(db: Database, text: str, code: str) -> None:
    limits = Limits(fields=100, cost=200 if code == "query_too_costly" else None)
    assert (error_of(db, text, limits) or [None])[0] == code
    assert error_of(db, text, Limits()) is None


def test_the_introspection_of_tools_passes_any_limits(db: Database) -> None:
    assert error_of(db, get_introspection_query(), Limits(depth=2, fields=2, cost=2)) is None


def test_cached_documents_are_forgotten_when_they_take_the_share_of_plans() -> None:
    with phantomdb.open(":memory:", query_memory_bytes=16 << 20) as db:
        db.sql("CREATE TABLE author (id integer PRIMARY KEY)")
        graphql = db.session().frontend("graphql")
        for count in range(100, 120):
            assert graphql.execute(f"{{ author {{ {aliases(count, 'id')} }} }}").data == {"author": []}
        assert 0 < len(graphql._cache.latest(graphql.session, graphql.limits).documents) <= 12
