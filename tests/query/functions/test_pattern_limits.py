"""No regular expression takes more than its share of time or memory, and bounding one keeps its meaning."""

from __future__ import annotations

import random
import sys
from collections.abc import Iterator

import pytest
import regex
from pymongo.errors import OperationFailure

import phantomdb
from phantomdb.embedded.database import Database
from phantomdb.query.errors import InvalidRegularExpression, MemoryBudgetExceeded
from phantomdb.query.functions.text import pattern_cache, pattern_limits
from phantomdb.query.functions.text.expressions import Expression
from phantomdb.query.functions.text.pattern_syntax import regular_expression
from phantomdb.query.support.budgets import Budget, run_within

NESTED = "((a{200}){200}){200}"
ATOMS = [
    *r"a a b . | ^ ] { } # \  \( \) \x61 \141 \1 \pL \p{Ll} \R [)] [^](] [[:alpha:])] [a#] (?#\)) (?i) (?x)".split(),
    *(" ", "\n", "[ ]", "#)\n", "(?-x)", "(?P=n)", "(*F)", "a{e<=0:[a]}"),
]
OPENINGS = "( (?: (?= (?<! (?> (?P<n> (?x: (?-x: (?i-x: (?(1) (?(?=a)".split()
COUNTS = [*[""] * 8, "*", "+", "??", "++", "{2}", "{,2}", "{30}", "{3 0,}", "(?i){30}", "{e<=0}{30}"]


@pytest.fixture(scope="module")
def db() -> Iterator[Database]:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE item (id int PRIMARY KEY, name text); INSERT INTO item VALUES (1, 'a')")
        yield db


@pytest.mark.parametrize("use", ["name ~ '%s'", "name SIMILAR TO '%s'", """'"a"'::jsonb @@ '$ like_regex "%s"'"""])
def test_sql_refuses_nested_counts(db: Database, use: str) -> None:
    with pytest.raises(InvalidRegularExpression, match="too complex"):
        db.sql(f"SELECT {use % NESTED} FROM item")


def test_graphql_refuses_them(db: Database) -> None:
    assert "too complex" in str(db.graphql(f'{{ item(where: {{name: {{regex: "{NESTED}"}}}}) {{ id }} }}').errors)


@pytest.mark.parametrize(
    "pattern",
    [
        NESTED,
        "a{4000000000}",
        "(?:" * 40 + "a" + ")+" * 40,
        "(?x) a{1 000 #\n 000}",
        "(?:a{999}[[:alpha:](])(?#){999}",
        "(){50000}",
        "(?fi)[!-\uffff]{9999}",
        "{dd}" * 2000,
        "a" * 1_000_001,
    ],
    ids=lambda pattern: pattern[:20],
)
def test_documents_refuse_every_spelling_of_too_much(db: Database, pattern: str) -> None:
    with pytest.raises(OperationFailure, match="too complex"):
        db.collection("item").find_one({"name": {"$regex": pattern}})


@pytest.mark.parametrize("pattern", ["^.{65535,}", "^a{0,1000000}$", "(a{255}){255}", r"(\w\s?){1000}"])
def test_large_counts_of_ordinary_use_match(db: Database, pattern: str) -> None:
    assert db.sql("SELECT repeat('a', 70000) ~ $1", [pattern]).scalar()


@pytest.mark.slow
def test_a_long_literal_is_searched_without_a_table_that_takes_hours(db: Database) -> None:
    text = "SELECT 'b' || x ~ x, 'b' || x LIKE '%_' || x || '%' FROM repeat('a', 20000) x"
    assert db.sql(text).fetchall() == [(True, True)]


@pytest.mark.parametrize("pattern", ["a{100000}", "(?R)"], ids=["compiling", "matching"])
def test_a_budget_holds(pattern: str) -> None:
    with pytest.raises(MemoryBudgetExceeded):
        run_within(Budget(1 << 20), lambda: Expression(pattern, 0, pattern).search("a"))


def test_the_cache_counts_bytes(monkeypatch: pytest.MonkeyPatch) -> None:
    first = regular_expression("first")
    assert regular_expression("first") is first
    monkeypatch.setattr(pattern_cache, "BYTES_MAX", 1 << 20)
    monkeypatch.setattr(pattern_cache, "_compiled_bytes", 0)
    regular_expression("b{20000}")
    assert regular_expression("first") is not first


def random_pattern(chance: random.Random, depth: int) -> str:
    def part() -> str:
        if depth and chance.random() < 0.5:
            return f"{chance.choice(OPENINGS)}{random_pattern(chance, depth - 1)})"
        return chance.choice(ATOMS)

    return "".join(part() + chance.choice(COUNTS) for _ in range(chance.randrange(1, 4)))


@pytest.mark.slow
@pytest.mark.heavy
def test_a_bounded_pattern_means_the_same_and_is_no_larger_than_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    chance, counted_bytes = random.Random(1), list[int]()
    monkeypatch.setattr(pattern_limits, "require_room", counted_bytes.append)
    for _ in range(3000):
        padding = "x" * chance.randrange(90, 100)  # so that the split falls into the random part
        source, is_verbose = padding + random_pattern(chance, 2), chance.random() < 0.3
        try:
            expected = regex.compile(source, regex.VERBOSE * is_verbose, cache_pattern=False)
        except regex.error:
            continue
        if sys.getsizeof(expected) < 1 << 20:
            found = regex.compile(pattern_limits.bounded(source, is_verbose=is_verbose), cache_pattern=False)
            assert sys.getsizeof(expected) <= counted_bytes[-1], source
            for text in () if "{3" in source else ("", "a", "aab", "A b", "a#)\n"):
                assert str(found.match(padding + text)) == str(expected.match(padding + text)), source
    assert len(counted_bytes) > 1000
