"""The quick ways through a statement's text and tree give what the thorough ones give."""

from __future__ import annotations

from typing import Any

import pytest

from phantomdb.frontends.sql import _ext as parse_trees
from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql.syntax.extensions import _Editor, without_ours
from phantomdb.frontends.sql.syntax.parse import Statement, location_of


@pytest.mark.parametrize(
    "text",
    [
        "SELECT $1::int, $2, $1",
        "SELECT $2, $1",
        "SELECT $01, $2",
        "SELECT $1, $3",
        "SELECT '10:00'::time, $$a:b $1$$",
        "SELECT '10:00', :name::int",
        "SELECT a[1:$1], a[:2] FROM t",
        "SELECT $1, :2",
        "copy t FROM $1",
        "CREATE FUNCTION f(int) RETURNS int RETURN $1",
    ],
)
def test_a_text_that_needs_no_editing_skips_the_editor(text: str) -> None:
    quick, edited = without_ours(text), _Editor(text.encode(), sql_text.tokens(text)).run()
    assert (quick.text, quick.parameters) == (edited.text, edited.parameters)


@pytest.mark.parametrize("value", ["a + 1", "1::int", "CAST(a AS int)", "a AT TIME ZONE 'UTC'", "f(1, 2, 3)", "NULL"])
def test_a_value_begins_at_its_first_token(value: str) -> None:
    (item,) = Statement(f"SELECT {value}").node["SelectStmt"]["targetList"]
    assert location_of(item["ResTarget"]["val"]) == len("SELECT ")


@pytest.mark.slow
def test_a_tree_may_have_no_location_or_be_too_deep() -> None:
    assert location_of([{"location": -1}, "a", None]) is None
    deep: Any = []
    for _ in range(200_000):
        deep = [deep]
    with pytest.raises(RecursionError):
        location_of(deep)


def test_references_tell_whether_they_are_outputs() -> None:
    found = parse_trees.column_references(Statement("SELECT t.*, f(b) FROM t WHERE c").node)
    assert {(*parse_trees.names_of(fields), is_output) for fields, is_output in found} == {
        ("t", "*", True),
        ("b", False),
        ("c", False),
    }
