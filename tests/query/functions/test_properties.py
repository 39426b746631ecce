"""A function declares what planning may rely on, and nothing outside of its module goes by its name."""

from __future__ import annotations

import ast
import itertools
import re
from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.query.errors import UndefinedFunction
from phantomdb.query.functions import registry
from phantomdb.query.functions.properties import COMPARISONS, Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.values import INT, INTERVAL, TEXT, Type
from tests.support.paths import ROOT

CONNECTIVES = {"and", "or", "not"}
DEFINING = (
    "query/functions/",
    "query/basic_types/",
    "query/library/functions/",
    "query/library/types/",
    "query/types/",
    "query/access/domain_checks.py",
    "query/sessions/functions.py",
    "frontends/sql/name_types.py",
    "frontends/sql/functions/",
)
# They write a call as SQL, which spells some functions in ways of their own.
PRINTERS = ("frontends/sql/system/expressions.py", "query/explain/expressions.py")


def texts_in(node: ast.AST, constants: dict[str, ast.expr]) -> Iterator[str]:
    """The words of the texts in an expression, and in the module's constants that it names."""
    for part in ast.walk(node):
        if isinstance(part, ast.Constant) and isinstance(part.value, str):
            yield from (part.value, *part.value.split())
        elif isinstance(part, ast.Name) and part.id in constants:
            yield from texts_in(constants[part.id], {})


def compared_names(source: str) -> Iterator[tuple[int, str]]:
    """Each text with which the source compares the `name` of something, and the line."""
    tree = ast.parse(source)
    constants = {
        target.id: node.value
        for node in tree.body
        if isinstance(node, ast.Assign | ast.AnnAssign) and node.value is not None
        for target in (node.targets if isinstance(node, ast.Assign) else [node.target])
        if isinstance(target, ast.Name)
    }
    for node in ast.walk(tree):
        match node:
            case ast.Compare(left=ast.Attribute(attr="name"), comparators=[other]):
                pass
            case ast.Subscript(value=other, slice=ast.Attribute(attr="name")):
                pass
            case ast.Call(func=ast.Attribute(value=other, attr="get"), args=[ast.Attribute(attr="name"), *_]):
                pass
            case ast.MatchClass(kwd_attrs=attributes, kwd_patterns=patterns) if "name" in attributes:
                other = patterns[attributes.index("name")]
            case _:
                continue
        yield from ((node.lineno, text) for text in texts_in(other, constants))


@pytest.mark.parametrize(
    "source",
    [
        "call.name == '<'",
        "SET = frozenset('< >'.split())\ncall.name not in SET",
        "TABLE: dict = {'<': 1}\nTABLE.get(call.name)",
        "match call:\n    case Call(name='<' | '>'): pass",
    ],
)
def test_the_search_finds_a_test_of_a_name(source: str) -> None:
    assert "<" in {text for _, text in compared_names(source)}


@pytest.mark.slow
@pytest.mark.heavy
def test_only_the_connectives_are_known_by_name() -> None:
    names = {overload.name for overload in registry.all_overloads()} - CONNECTIVES
    found = set()
    for path in itertools.chain(
        *((ROOT / folder).rglob("*.py") for folder in ("core", "query", "cluster", "frontends"))
    ):
        source, shown = path.read_text("utf-8"), path.relative_to(ROOT).as_posix()
        if not shown.startswith(DEFINING + PRINTERS) and re.search(r"(Call|TableFunction)\b", source):
            found |= {f"{shown}:{line}: {text}" for line, text in compared_names(source) if text in names}
    assert not found, "ask call.operation or call.overload"


def test_the_operation_of_a_call_is_that_of_its_overload() -> None:
    builder = Builder()

    def operation(name: str, *types: Type) -> Operation:
        call = builder.call(name, list(map(builder.column, types)))
        assert plan.Call(call.type, call.name, call.arguments).overload.operation is call.operation  # as if stored
        return call.operation

    assert operation("*", INT, INT) is Operation.MULTIPLY
    assert operation("*", INTERVAL, INT) is Operation.OTHER
    assert plan.Call(TEXT, "*", (builder.column(TEXT), builder.column(TEXT))).operation is Operation.OTHER
    assert operation("~~", TEXT, TEXT) is operation("like", TEXT, TEXT) is Operation.LIKE


def test_each_operation_is_declared_and_each_commutator_exists() -> None:
    overloads = registry.all_overloads()
    assert {overload.operation for overload in overloads} == set(Operation)
    for overload in overloads:
        if overload.commutator:
            others = [other for other in overloads if other.arguments == overload.arguments[::-1]]
            assert (overload.commutator, overload.name) in [(other.name, other.commutator) for other in others]


@pytest.mark.parametrize("name", sorted(COMPARISONS))
def test_commutators_and_negators_of_comparisons_are_right(name: str) -> None:
    def compute(operator: str, left: int, right: int) -> bool:
        return bool(registry.resolve(operator, (INT, INT)).overload.python(left, right))

    overload = registry.resolve(name, (INT, INT)).overload
    for left, right in itertools.product((1, 2), repeat=2):
        value = compute(name, left, right)
        assert compute(overload.commutator, right, left) is value is not compute(overload.negator, left, right)


def test_sql_cannot_call_an_internal_function() -> None:
    with phantomdb.open(":memory:") as db:
        for call in ('"must be there"(1)', '* FROM "sequence state"(1)', 'pg_catalog."call routine"(3, true, 1)'):
            with pytest.raises(UndefinedFunction):
                db.sql(f"SELECT {call}")


@pytest.mark.parametrize("executor", ["row", "vector"])
def test_explain_names_no_internal_function(executor: str) -> None:
    internal = {overload.name for overload in registry.all_overloads() if overload.is_internal}
    with phantomdb.open(":memory:") as db:
        db.sql(f"""CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE TYPE pair AS (a int, b int);
            CREATE TABLE item (name text PRIMARY KEY, mood mood, address inet, pair pair, list int[]);
            CREATE SEQUENCE ticket; SET phantomdb.executor = {executor};
            CREATE FUNCTION numbers(n int) RETURNS SETOF int LANGUAGE plpgsql AS 'BEGIN RETURN NEXT n; END'""")
        queries = [
            "SELECT max(mood), min(address) FROM item WHERE mood > 'sad' AND (pair).a = 1 AND list[2:] = '{1}'",
            "SELECT name FROM item WHERE name LIKE $1 ORDER BY address, mood, pair",
            "SELECT name FROM item WHERE ARRAY[-list[1]] = list[1:2]",
        ]
        queries += ["SELECT * FROM numbers(2), ticket"] * (executor == "row")
        text = "\n".join(
            str(row[0]) for query in queries for row in db.sql(f"EXPLAIN {query}", ["a%"] * ("$1" in query))
        )
    assert "ARRAY[(-list[1])] = list[1:2]" in text
    assert not [name for name in internal if re.search(rf"\b{name}[( ]", text)]
