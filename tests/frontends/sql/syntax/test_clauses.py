"""A clause is obeyed or refused, never ignored.

The statements of clauses.sql use the clauses of PostgreSQL's grammar. Their syntax trees note which fields are read. A
statement that succeeds must have read them all, or say in a notice that something has no effect.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pgparse
import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import FeatureNotSupported
from tests.support.sql.database import sql_database

# Functions that look at all fields, whatever they mean.
GENERIC = {"location_of", "only", "part", "kind_of"}
# The values that the parser gives to fields whose clause is left out.
DEFAULTS = {
    *[(name, -1) for name in ("typemod", "typmod", "argnumber")],
    *[(name, True) for name in ("inh", "is_local", "initially_valid")],
    ("behavior", "DROP_RESTRICT"),
    ("defaction", "DEFELEM_UNSPEC"),
    ("frameOptions", 1058),
    ("funcformat", "COERCE_EXPLICIT_CALL"),
    ("limitOption", "LIMIT_OPTION_DEFAULT"),
    ("nulls_ordering", "SORTBY_NULLS_DEFAULT"),
    ("op", "SETOP_NONE"),
    ("ordering", "SORTBY_DEFAULT"),
    ("override", "OVERRIDING_NOT_SET"),
    ("relationType", "OBJECT_ACCESS_METHOD"),
    ("relpersistence", "p"),
}
# Fields that need no reading, by the reason. A name stands for the field in all nodes.
NEEDLESS = {
    "it is a place in the text": "location stmt_location stmt_len",
    "another field says the same": """A_Expr.name objfuncargs MultiAssignRef.ncolumns MultiAssignRef.source
        Constraint.contype Constraint.deferrable RangeFunction.is_rowsfrom RowExpr.row_format
        action.targtype A_Const.isnull""",
    "its text is parsed as a statement of its own": "DeclareCursorStmt.query",
    "it means nothing in PostgreSQL": """Integer.ival RangeFunction.lateral CommonTableExpr.ctematerialized
        Constraint.generated_when""",
    "it means nothing for a function that is not variadic": "FuncCall.func_variadic",
    "count() is count(*), as in SQLite": "FuncCall.agg_star",
    "it is read if the object exists, or if it does not": "if_not_exists missing_ok skipIfNewValExists",
    "it is read if something depends on the object, or nothing can": "behavior",
    "it changes how PostgreSQL works, but no result": """concurrent ReindexStmt.params DropdbStmt.options
        IndexElem.opclassopts IndexElem.opclass PartitionElem.opclass""",
}
NEEDLESS_FIELDS = {name for names in NEEDLESS.values() for name in names.split()}


class WatchedNode(dict[str, Any]):
    """`unread`: the fields that nothing has asked for."""

    def __init__(self, fields: dict[str, Any], path: str) -> None:
        super().__init__(fields)
        self.path, self.unread = path, set(fields)

    def __getitem__(self, name: str) -> Any:
        self.unread.discard(name)
        return super().__getitem__(name)

    def get(self, name: str, default: Any = None) -> Any:
        self.unread.discard(name)
        return super().get(name, default)

    def __contains__(self, name: Any) -> bool:
        self.unread.discard(name)
        return super().__contains__(name)

    def __or__(self, other: Any) -> Any:
        copy = WatchedNode({**dict(super().items()), **other}, self.path)
        copy.unread = self.unread
        return copy

    def __iter__(self) -> Iterator[str]:
        """With this method, {**node} reads each field like any other code."""
        return super().__iter__()

    def items(self) -> Any:
        if sys._getframe(1).f_code.co_name not in GENERIC:  # a copy is made
            self.unread.clear()
        return super().items()


def watched(tree: Any, path: str) -> Any:
    if isinstance(tree, list):
        return [watched(item, path) for item in tree]
    if not isinstance(tree, dict):
        return tree
    return WatchedNode({name: watched(value, name) for name, value in tree.items()}, path)


def unread(tree: Any) -> Iterator[str]:
    """The topmost fields that have a meaning and were not read."""
    if isinstance(tree, list):
        for item in tree:
            yield from unread(item)
    elif isinstance(tree, WatchedNode):
        for name, value in dict.items(tree):
            is_default = not isinstance(value, dict | list) and (name, value) in DEFAULTS
            if is_default or not NEEDLESS_FIELDS.isdisjoint([name, f"{tree.path}.{name}"]):
                continue
            if name in tree.unread and not name[0].isupper():
                yield f"{tree.path}.{name}" + ("" if isinstance(value, dict | list) else f" = {value}")
            else:
                yield from unread(value)


def ignored_fields(sql: SqlSession, statement: str, trees: list[Any]) -> list[str]:
    """`trees` gets what the parser makes."""
    trees.clear()
    sql.notices.clear()
    try:
        sql.execute(statement)
    except FeatureNotSupported:
        return []
    if not trees or any("no effect" in str(notice) for notice in sql.notices):
        return []
    return sorted(set.intersection(*[set(unread(tree)) for tree in trees if repr(tree) == repr(trees[0])]))


@pytest.fixture
def trees(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    made, parse = list[Any](), pgparse.parse

    def watching(text: str) -> Any:
        made.append(watched(parse(text), ""))
        return made[-1]

    monkeypatch.setattr(pgparse, "parse", watching)
    return made


@pytest.mark.slow
def test_every_clause_is_read_or_refused(trees: list[Any]) -> None:
    statements = re.split(r";\n", Path(__file__).with_name("clauses.sql").read_text("utf-8"))[:-1]
    with sql_database("") as sql:
        ignored = {statement: ignored_fields(sql, statement, trees) for statement in statements}
    assert not {statement: fields for statement, fields in ignored.items() if fields}


def test_a_field_that_no_binder_knows_is_found(trees: list[Any], monkeypatch: pytest.MonkeyPatch) -> None:
    watching = pgparse.parse

    def with_new_field(text: str) -> Any:
        select = dict.__getitem__(dict.__getitem__(watching(text)[0], "stmt"), "SelectStmt")
        select["novelty"] = True
        select.unread.add("novelty")
        return trees[-1]

    monkeypatch.setattr(pgparse, "parse", with_new_field)
    with sql_database("") as sql:
        assert ignored_fields(sql, "SELECT 1", trees) == ["SelectStmt.novelty = True"]
