"""Reads nodes of definitions: names of relations, options, expressions with their text.

A clause that no code reads would be ignored in silence: `only` refuses it by its name in SQL.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterable, Mapping
from operator import itemgetter
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.frontends.sql.syntax.parse import (
    Statement,
    location_of,
    names_of,
    path_in,
    text_of,
)
from phantomdb.query.catalog.objects import Column, StoredExpression, Table
from phantomdb.query.errors import FeatureNotSupported, InvalidParameterValue, SyntaxFailure, UndefinedColumn

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.names import Names
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
from phantomdb.frontends.sql.definitions.steps import DdlContext

# Fields that the parser sets in every node, and their values if the clause was left out.
_DEFAULTS = {
    "location": None,
    "relationType": None,
    "inh": True,
    "is_local": True,
    "initially_valid": True,
    "typemod": -1,
    "behavior": "DROP_RESTRICT",
    "relpersistence": "p",
    "defaction": "DEFELEM_UNSPEC",
    "oncommit": "ONCOMMIT_NOOP",
    "onCommit": "ONCOMMIT_NOOP",
    "withCheckOption": "NO_CHECK_OPTION",
    "accessMethod": "btree",
}
_IN_SQL = {
    "accessMethod": "USING",
    "compression": "COMPRESSION",
    "indexname": "USING INDEX",
    "indexspace": "USING INDEX TABLESPACE",
    "inhRelations": "INHERITS",
    "is_no_inherit": "NO INHERIT",
    "ofTypename": "OF",
    "options": "WITH (...)",
    "partbound": "PARTITION OF",
    "partspec": "PARTITION BY",
    "skip_validation": "NOT VALID",
    "storage_name": "STORAGE",
    "tableSpace": "TABLESPACE",
    "tableSpaceName": "TABLESPACE",
    "tablespacename": "TABLESPACE",
    "withCheckOption": "WITH CHECK OPTION",
}
_STORAGE = {
    "accessMethod",
    "compression",
    "indexspace",
    "storage_name",
    "tableSpace",
    "tableSpaceName",
    "tablespacename",
}
_BRACKETS = {"(": 1, "[": 1, ")": -1, "]": -1}


def only(ddl: DdlContext, node: Mapping[str, object], *handled: str) -> None:
    """Raises FeatureNotSupported if the statement has a clause other than `handled`. A clause that only says how
    PostgreSQL stores the object leaves a notice."""
    for name, value in node.items():
        if name in handled or (name in _DEFAULTS and _DEFAULTS[name] in (None, value)):
            continue
        if name in _STORAGE:
            ddl.notice(f"{_IN_SQL[name]} has no effect here")
            continue
        position = location_of(value)
        if position is None and isinstance(own := node.get("location"), int):
            position = own
        raise FeatureNotSupported(f"{_IN_SQL.get(name, name)} is not supported", position=position)


class QualifiedName(Struct, frozen=True):
    """schema.name and its location; without a schema, `schema` is ""."""

    schema: str
    name: str
    position: int | None = None

    def __str__(self) -> str:
        return f"{self.schema}.{self.name}" if self.schema else self.name

    @classmethod
    def of(cls, names: Names, relation: pg.RangeVar) -> QualifiedName:
        """Returns the name in a RangeVar. Raises FeatureNotSupported if it names another database."""
        return cls.joined(names, path_in(relation), relation.get("location"))

    @classmethod
    def joined(cls, names: Names, parts: list[str], position: int | None = None) -> QualifiedName:
        """Returns the name that has these parts. Raises FeatureNotSupported if the parts name another database."""
        return cls(names.schema_in(parts, position), parts[-1], position)


def connection_limit(option: pg.DefElem) -> int:
    """Returns the number of CONNECTION LIMIT, which is -1 for none. Raises InvalidParameterValue."""
    text = option_text(option) if "arg" in option else "-1"
    if text != "-1" and not (text.isascii() and text.isdigit() and len(text) < 10):
        raise InvalidParameterValue(f"invalid connection limit: {text}", position=option.get("location"))
    return int(text)


def column_of(table: Table, name: str, position: int | None = None) -> Column:
    """Raises UndefinedColumn if there is none."""
    column = table.column(name)
    if column is None:
        raise UndefinedColumn(
            f'column "{name}" of relation "{table.name}" does not exist',
            position=position,
            table=table.name,
            column=name,
        )
    return column


# -------------------------------------------------------------------- options


def options(items: Iterable[pg.Node]) -> dict[str, pg.DefElem]:
    """Returns DefElem nodes by their names. Raises SyntaxFailure if a name occurs twice."""
    by_name: dict[str, pg.DefElem] = {}
    for item in items:
        option = item["DefElem"]
        name = f"{option['defnamespace']}.{option['defname']}" if "defnamespace" in option else option["defname"]
        if name in by_name:
            raise SyntaxFailure("conflicting or redundant options", position=option.get("location"))
        by_name[name] = option
    return by_name


def option_text(option: pg.DefElem) -> str:
    """Returns the value of an option as text, whatever kind of constant it is; "true" without one."""
    if "arg" not in option:
        return "true"
    value = option["arg"]
    if "TypeName" in value:  # a word without quotes
        return names_of(value["TypeName"]["names"])[-1]
    if "Boolean" in value:
        return "true" if value["Boolean"].get("boolval") else "false"
    if "Integer" in value:
        return str(value["Integer"].get("ival", 0))
    if "Float" in value:
        return value["Float"]["fval"]
    return text_of(value) if "String" in value else ""


def option_integer(option: pg.DefElem) -> int:
    """Returns the value of an option. Raises SyntaxFailure if it is not an integer."""
    text = option_text(option)
    try:
        return int(text)
    except ValueError:
        raise SyntaxFailure(f"{option['defname']} requires an integer value", position=option.get("location")) from None


def name_in(option: pg.DefElem) -> list[pg.Node]:
    """Returns the parts of the name that is the value of an option, where it may be a word or a text."""
    value = option.get("arg", {})
    if "List" in value:
        return value["List"]["items"]
    return value["TypeName"]["names"] if "TypeName" in value else [{"String": {"sval": option_text(option)}}]


def option_flag(option: pg.DefElem) -> bool:
    """Returns the value of an option. Raises InvalidParameterValue if it is neither true nor false."""
    text = option_text(option).lower()
    if text not in ("true", "on", "1", "false", "off", "0"):
        raise InvalidParameterValue(
            f'{option["defname"]} requires a Boolean value, not "{text}"', position=option.get("location")
        )
    return text in ("true", "on", "1")


# -------------------------------------------------------------------- expressions


class Written(Struct, frozen=True):
    """An expression or a query, and the locations between which it stands in a statement."""

    node: pg.Node
    statement: Statement
    start: int = 0
    stop: int | None = None

    @property
    def text(self) -> str:
        return self.statement.between(self.start, self.stop)

    @property
    def position(self) -> int | None:
        return location_of(self.node)

    @classmethod
    def behind_word(cls, statement: Statement, node: pg.Node, stops: Collection[int] = ()) -> Written:
        """Returns the expression after DEFAULT, USING or WHERE; the next clause may begin at one of the locations
        `stops`."""
        first = _start(statement, node)
        return cls._of_tokens(node, statement, first, _end(statement, first, stops))

    @classmethod
    def enclosed(cls, statement: Statement, node: pg.Node, is_first_of_list: bool = False) -> Written:
        """Returns the expression of CHECK (...) or of an index; that of an index may be a call without parentheses
        around it."""
        first = _start(statement, node) + is_first_of_list
        last = _end(statement, first, is_enclosed=True)
        is_enclosed = statement.tokens[first][0] == "("
        return cls._of_tokens(node, statement, first + is_enclosed, last - is_enclosed)

    @classmethod
    def in_parentheses_after(cls, statement: Statement, node: pg.Node, word: str) -> Written:
        """Returns the expression of USING (...) or WITH CHECK (...); the word stands outside of all parentheses."""
        depth, tokens = 0, statement.tokens
        for index, (text, _, _) in enumerate(tokens):
            depth += _BRACKETS.get(text, 0)
            if not depth and text.upper() == word and tokens[index + 1][0] == "(":
                break
        return cls._of_tokens(node, statement, index + 2, _end(statement, index + 1, is_enclosed=True) - 1)

    @classmethod
    def stored(cls, expression: StoredExpression) -> Written:
        """Returns an expression of the catalog, parsed so that it can be bound again."""
        return cls.parsed(expression.text)

    @classmethod
    def parsed(cls, text: str) -> Written:
        statement = Statement(f"SELECT ({text})")
        return cls._of_tokens(statement.node["SelectStmt"]["targetList"][0]["ResTarget"]["val"], statement, 2, -1)

    @classmethod
    def query(cls, statement: Statement) -> Written:
        return cls(statement.node, statement)

    @classmethod
    def _of_tokens(cls, node: pg.Node, statement: Statement, first: int, after: int) -> Written:
        return cls(node, statement, statement.tokens[first][1], statement.tokens[after - 1][2])


def _start(statement: Statement, node: pg.Node) -> int:
    """Returns the token at which an expression begins, with all parentheses before it."""
    tokens = statement.tokens
    first = bisect_left(tokens, location_of(node) or 0, key=itemgetter(1))
    while tokens[first - 1][0] == "(":
        first -= 1
    return first


def _end(statement: Statement, first: int, stops: Collection[int] = (), is_enclosed: bool = False) -> int:
    """Returns the token after an expression. `is_enclosed`: its first closing parenthesis ends it."""
    depth = 0
    for index in range(first, len(statement.tokens)):
        text, start, _ = statement.tokens[index]
        depth += _BRACKETS.get(text, 0)
        if depth < 0 or (depth == 0 and (text == "," or start in stops)):
            return index
        if is_enclosed and depth == 0 and text == ")":
            return index + 1
    return len(statement.tokens)
