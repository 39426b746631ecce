"""The types of syntax trees (pg_nodes.pyi, plpgsql_nodes.pyi) fit the parser, and the frontend fits these types where
mypy cannot tell: in tables of handlers, and in strings that name kinds, fields and values of enumerations."""

from __future__ import annotations

import ast
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache
from importlib import import_module
from inspect import signature
from pathlib import Path

import pytest

from phantomdb.frontends.sql.binding import calls, expressions
from phantomdb.frontends.sql.definitions import statements as definitions
from phantomdb.frontends.sql.routines import statements as plpgsql
from phantomdb.frontends.sql.routines.parse import parse_body
from phantomdb.frontends.sql.syntax.parse import names_of, split
from phantomdb.frontends.sql.utility import statements as utility
from phantomdb.query.errors import QueryError
from tests.support.sql.database import ITEMS, sql_database
from tests.support.sql.syntax_nodes import STUB, stub

FRONTEND = STUB.parents[1]
SCRIPTS = [Path(__file__).with_name("clauses.sql"), *sorted(STUB.parents[3].glob("tests/postgresql/scripts/*.sql"))]


NOT_IN_SCRIPTS = "DO $$ BEGIN <<each>> FOR r IN EXECUTE 'SELECT $1' USING 1 LOOP EXIT each; END LOOP; END $$"


class Stub:
    """The types in a stub: the annotation of each field of each TypedDict, and the values of each Literal."""

    def __init__(self, path: Path) -> None:
        self.fields: dict[str, dict[str, str]] = {}
        self.values: dict[str, set[str]] = {}
        for item in ast.parse(path.read_text()).body:
            match item:
                case ast.ClassDef(name=name, body=body):
                    annotated = [field for field in body if isinstance(field, ast.AnnAssign)]
                    self.fields[name] = {field.target.id: ast.unparse(field.annotation) for field in annotated}
                case ast.Assign(value=ast.Call(args=[name, ast.Dict(keys=keys, values=types)])):
                    self.fields[name.value] = {
                        key.value: ast.unparse(type_) for key, type_ in zip(keys, types, strict=True)
                    }
                case ast.AnnAssign(target=name, value=ast.Subscript(slice=values)):
                    self.values[name.id] = set(ast.literal_eval(values))

    def mismatches(self, value: object, type_: str, place: str = "") -> Iterator[str]:
        """Yields the places at which a tree is not of the type."""
        if type_ in self.fields and isinstance(value, dict):
            for key, inner in value.items():
                yield from self.mismatches(inner, self.fields[type_].get(key, "missing"), f"{type_}.{key}")
        elif type_.startswith("list[") and isinstance(value, list):
            for inner in value:
                yield from self.mismatches(inner, type_[len("list[") : -1], place)
        elif type(value).__name__ != type_ and not (isinstance(value, str) and value in self.values.get(type_, ())):
            yield f"{place} is {type_}, but the parser gives a {type(value).__name__}"


SQL, PLPGSQL = Stub(STUB), Stub(STUB.with_name("plpgsql_nodes.pyi"))


@cache
def trees() -> list[dict]:
    """The trees of all statements in the scripts, except those that are meant to be syntax errors."""
    found = []
    for text in (NOT_IN_SCRIPTS, *map(Path.read_text, SCRIPTS)):
        for statement in split(text):
            with suppress(QueryError):
                found.append(statement.node)
    return found


def bodies() -> Iterator[list[dict]]:
    """The statements and variables of the functions and DO blocks in PL/pgSQL."""
    for tree in trees():
        routine = tree.get("CreateFunctionStmt") or tree.get("DoStmt") or {}
        items = routine.get("options") or routine.get("args", ())
        options = {item["DefElem"]["defname"]: item["DefElem"].get("arg") for item in items}
        if "as" in options and options.get("language", {}).get("String", {}).get("sval", "plpgsql") == "plpgsql":
            text = names_of(options["as"].get("List", {}).get("items", [options["as"]]))[0]
            parameters = [item["FunctionParameter"].get("name", "$1") for item in routine.get("parameters", ())]
            with suppress(QueryError):
                body = parse_body(text, "f", dict.fromkeys([*parameters, "new", "old"], True))
                yield body.statements + body.datums


def test_the_stub_is_that_of_the_installed_parser() -> None:
    assert STUB.read_text() == stub(), "run python -m tests.support.sql.syntax_nodes"


@pytest.mark.slow
def test_trees_of_sql_have_the_declared_types() -> None:
    assert len(trees()) > 5000
    assert not set(SQL.mismatches(trees(), "list[Node]"))


@pytest.mark.slow
def test_trees_of_plpgsql_have_the_declared_types() -> None:
    parsed = list(bodies())
    assert not set(PLPGSQL.mismatches(parsed, "list[list[Node]]"))
    assert set(re.findall(r"PLpgSQL_stmt_(\w+)", str(parsed))) >= set(plpgsql._STATEMENTS)


@pytest.mark.parametrize(
    "tree", [{"ColumnRef": {"field": []}}, {"ColumnRef": {"fields": {}}}, {"BoolExpr": {"boolop": "XOR_EXPR"}}]
)
def test_a_tree_of_another_type_is_noticed(tree: dict) -> None:
    assert list(SQL.mismatches(tree, "Node"))


def handlers() -> Iterator[tuple[str, Callable[..., object]]]:
    """Each function in a table by kind, with the type of the fields that it is called with."""
    for table in (expressions._METHODS, calls.CALLS, definitions._BINDERS, utility._HANDLERS):
        yield from ((f"pg.{kind}", handler) for kind, handler in table.items())
    for key, path in definitions._LATER_BINDERS.items():
        module, _, name = path.rpartition(".")
        yield f"pg.{key.split()[0]}", getattr(import_module(f"phantomdb.frontends.sql.{module}"), name)
    for word, method in plpgsql._STATEMENTS.items():
        yield f"pl.{PLPGSQL.fields['Node'][f'PLpgSQL_stmt_{word}']}", method


def test_each_handler_takes_the_kind_that_it_is_registered_for() -> None:
    for type_, handler in handlers():
        taken = {name for one in signature(handler).parameters.values() for name in str(one.annotation).split(" | ")}
        assert type_ in taken or "object" in taken, handler


@cache
def modules() -> list[ast.Module]:
    return [ast.parse(path.read_text()) for path in sorted(FRONTEND.rglob("*.py"))]


@pytest.mark.slow
def test_strings_that_look_like_kinds_or_values_of_enumerations_are_such() -> None:
    """A string may also be the prefix of values, as in removeprefix("OBJECT_")."""
    names = {*SQL.fields, *[value for values in SQL.values.values() for value in values]}
    first_words = [{value.partition("_")[0] for value in values} for values in SQL.values.values()]
    prefixes = {word for words in first_words if len(words) == 1 for word in words} - {"JSON"}
    looks_like_one = re.compile(rf"[A-Z]\w+(Stmt|Expr)|A_\w+|({'|'.join(prefixes)})_\w+").fullmatch
    strings = {item.value for module in modules() for item in ast.walk(module) if isinstance(item, ast.Constant)}
    written = {text for text in strings if isinstance(text, str) and looks_like_one(text)}
    assert {"SelectStmt", "OBJECT_TABLE", "AT_AddColumn"} <= written
    assert not {text for text in written - names if not any(name.startswith(text) for name in names)}


@pytest.mark.slow
def test_only_is_given_fields_of_the_node_that_it_checks() -> None:
    checked = 0
    for function in (item for module in modules() for item in module.body if isinstance(item, ast.FunctionDef)):
        types = {one.arg: ast.unparse(one.annotation).removeprefix("pg.") for one in function.args.args}
        for call in ast.walk(function):
            match call:
                case ast.Call(func=ast.Name(id="only"), args=[_, ast.Name(id=node), *fields]) if node in types:
                    named = {field.value for field in fields if isinstance(field, ast.Constant)}
                    assert named <= SQL.fields[types[node]].keys(), function.name
                    checked += 1
    assert checked > 30


@pytest.mark.parametrize(
    ("text", "sqlstate"),
    [
        ("UPDATE c SET a[1] = 2", "0A000"),
        ("INSERT INTO c (_id, a[1]) VALUES (2, 2)", "0A000"),
        ("CREATE INDEX ON item (id) INCLUDE ((id + 1))", "0A000"),
        ("CREATE COLLATION x (from = missing)", "42704"),
        ("CREATE COLLATION x (from = 'missing')", "42704"),
        ("SELECT 'a' LIKE like_escape()", "42883"),
    ],
)
def test_a_node_of_an_unusual_kind_gives_an_error_of_sql(text: str, sqlstate: str) -> None:
    with sql_database(f"{ITEMS} CREATE COLLECTION c") as sql, pytest.raises(QueryError) as raised:
        sql.execute(text)
    assert raised.value.sqlstate == sqlstate
