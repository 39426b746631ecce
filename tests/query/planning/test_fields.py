"""Fields of documents in a plan: read by scans and indexes, the same in both executors as from decoded documents."""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from decimal import Decimal
from typing import Any
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from phantomdb.query._ext.values import EQUAL, EXACT, NUMBER, FieldMismatch
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.sessions.session import Session
from phantomdb.query.values import ANY, BIGINT, BOOL, DOUBLE, JSON, NUMERIC, TEXT, TIMESTAMPTZ, UUID_TYPE, Type
from phantomdb.query.values.field_values import field_reader
from tests.support.sql.database import sql_database

NOW = datetime.datetime(2024, 5, 6, 7, 8, 9, tzinfo=datetime.UTC)
VALUES = (
    st.none()
    | st.booleans()
    | st.integers(-1 << 63, (1 << 63) - 1)
    | st.integers(-9, 9)
    | st.floats(allow_nan=False, allow_infinity=False)
    | st.text(max_size=3)
    | st.just(NOW)
    | st.just(UUID(int=7))
    | st.decimals(-(10**9), 10**9, allow_nan=False, places=3)
    | st.just(Decimal("0.1234567890123456789"))
    | st.lists(st.integers(0, 3), max_size=2)
    | st.dictionaries(st.sampled_from("ab"), st.integers(0, 3))
)


@pytest.fixture(scope="module")
def session() -> Iterator[Session]:
    with sql_database("CREATE COLLECTION c; CREATE INDEX c_age ON c (age); CREATE INDEX c_at ON c (at.zip)") as sql:
        sql.execute_many(
            "INSERT INTO c (_id, _fields) VALUES (?, ?)",
            [(at, {"age": at % 50, "half": at / 2, "at": {"zip": str(at % 9)}}) for at in range(500)],
        )
        sql.execute("CREATE COLLECTION one")
        yield sql.session


def read(
    session: Session,
    name: str,
    path: tuple[str, ...],
    type_: Type,
    executor: Any,
    operator: str = "",
    value: Any = None,
    count: int | None = None,
    reading: int = EQUAL,
) -> list[Any]:
    """A field of the rows for which it compares so, in its order where `count` are wanted."""
    table = session.catalog.find_table("main", "public", name)
    assert table is not None
    builder = Builder()
    key, document = builder.column(ANY, "_id"), builder.column(JSON, "_fields")
    field = plan.Field(type_, document if path else key, path, reading)
    node: plan.Node = plan.Scan(table.id, (plan.ScanColumn(key, 1), plan.ScanColumn(document, 2)))
    if operator:
        node = plan.Filter(node, builder.compare(operator, field, builder.literal(value)))
    if count is not None:
        node = plan.Limit(plan.Sort(node, (plan.SortKey(field),)), plan.Literal(BIGINT, count))
    output = builder.column(type_, "x")
    query = plan.Query(plan.Project(node, (plan.Item(output, field),)), ("x",), (output,))
    session.settings.only_executor = executor
    try:
        return [row[0] for row in session.execute(query).fetchall()]
    finally:
        session.settings.only_executor = None


@pytest.mark.parametrize("executor", ["row", "vector"])
def test_fields_are_compared_and_ordered_by_their_type(session: Session, executor: str) -> None:
    assert read(session, "c", ("age",), BIGINT, executor, "=", 7) == [7] * 10
    assert read(session, "c", ("age",), ANY, executor, "=", 7) == [7] * 10
    assert sorted(read(session, "c", ("age",), BIGINT, executor, ">", 47)) == [48] * 10 + [49] * 10
    assert read(session, "c", ("at", "zip"), TEXT, executor, "=", "3") == ["3"] * 56
    assert read(session, "c", (), BIGINT, executor, "=", 7) == [7]
    assert read(session, "c", (), BIGINT, executor, "<", 3) == [0, 1, 2]
    assert read(session, "c", ("age",), BIGINT, executor, count=11) == [0] * 10 + [1]
    assert read(session, "c", ("half",), DOUBLE, executor, ">", 249) == [249.5]
    assert read(session, "c", ("nothing", "x"), TEXT, executor, count=1) == [None]
    with pytest.raises(FieldMismatch):
        read(session, "c", ("half",), BIGINT, executor)


@pytest.mark.slow
@given(
    VALUES,
    st.sampled_from([ANY, JSON, BOOL, BIGINT, DOUBLE, NUMERIC, TEXT, TIMESTAMPTZ, UUID_TYPE]),
    st.sampled_from([EQUAL, EXACT, NUMBER]),
)
def test_stored_and_python_documents_give_equal_fields(session: Session, value: Any, type_: Type, reading: int) -> None:
    def result(function: Any) -> Any:
        try:
            return repr(function())
        except FieldMismatch as error:
            return error.label

    session.begin()
    try:
        table = session.catalog.find_table("main", "public", "one")
        assert table is not None
        builder = Builder()
        row = plan.Values((), ((),))
        session.execute(
            plan.Insert(
                table.id,
                row,
                (
                    plan.Assignment(1, builder.literal(1, ANY)),
                    plan.Assignment(2, builder.literal({"a": {"b": value}}, JSON)),
                ),
            )
        )
        expected = result(lambda: field_reader(("a", "b"), type_, reading)({"a": {"b": value}}))
        assert result(lambda: read(session, "one", ("a", "b"), type_, "row", reading=reading)[0]) == expected
    finally:
        session.rollback()
