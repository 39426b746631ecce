"""What the vector executor computes for whole columns, or leaves to DuckDB's patterns, equals the definitions."""

import random
from decimal import Decimal

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.core._ext.rows.arrow.averages import averages
from phantomdb.core.errors.statements import InvalidRegularExpression
from phantomdb.core.functions.numbers.arithmetic import numeric_quotient
from phantomdb.core.functions.text.pattern_forms import match_form, replace_form

SCALARS = r"""null true false 0 -7 1 1.0 1.50 -0.5 0.0000001 1e3 -9223372036854775808 123456789012345678901234
    "" "a" "1" "é" "a\"b" "\u00e9\n" "null" """.split()
KEYS = ['"a"', '"b"', '"é"', '""', r'"\u0061"']


@pytest.fixture
def db():
    with phantomdb.open(":memory:") as database:
        yield database


def assert_alike(db, query):
    answers = []
    for executor in ("vector", "row"):
        db.sql(f"SET phantomdb.executor = '{executor}'")
        answers.append(db.sql(query).fetchall())
    assert answers[0] == answers[1], query


def document(chance, depth=3):
    kind = chance.randrange(4) if depth else 0
    if kind == 0:
        return chance.choice(SCALARS)
    values = [document(chance, depth - 1) for _ in range(chance.randrange(4))]
    if kind == 1:
        return f"[{', '.join(values)}]"
    return f" {{{' , '.join(f'{chance.choice(KEYS)}: {value}' for value in values)}}}"


@pytest.mark.parametrize("type_", ["json", "jsonb"])
def test_fields_of_documents(db, type_):
    chance = random.Random(1)
    db.sql(f"CREATE TABLE t (id int PRIMARY KEY, doc {type_}, key text)")
    rows = [(n, document(chance) if n % 50 else None, chance.choice(["a", "b", "é", "", None])) for n in range(3000)]
    db.executemany(f"INSERT INTO t VALUES (?, ?::text::{type_}, ?)", rows)
    assert_alike(db, "SELECT (doc -> key)::text, doc ->> key, doc -> 'a' ->> 'b' FROM t ORDER BY id")


def test_containment(db):
    chance = random.Random(2)
    db.sql("CREATE TABLE t (id int PRIMARY KEY, doc jsonb)")
    rows = [(n, document(chance, n % 4) if n else None) for n in range(150)]
    db.executemany("INSERT INTO t VALUES (?, ?::text::jsonb)", rows)
    assert_alike(db, "SELECT a.doc @> b.doc FROM t a, t b ORDER BY a.id, b.id")
    assert db.sql("SELECT count(*) > 500 FROM t a, t b WHERE a.doc @> b.doc").fetchall() == [(True,)]


@pytest.mark.parametrize("scale", [0, 2, 5, 16, 20])
def test_averages_have_the_digits_of_a_division(scale):
    chance = random.Random(scale)
    edges = [factor * 10**power + step for power in range(33) for factor in (1, 2, 9999) for step in (-1, 0, 1)]
    pairs = [
        (chance.choice([1, -1]) * chance.choice([*edges, chance.randrange(10**12)]), max(1, chance.choice(edges[:130])))
        for _ in range(4000)
    ]
    totals = b"".join(total.to_bytes(16, "little", signed=True) for total, _ in pairs)
    counts = memoryview(pa.array([count for _, count in pairs]).buffers()[1]).cast("B").cast("q")
    results, left = averages(memoryview(totals), scale, counts, 24)
    assert len(left) < 3000 or scale > 16
    for row in set(range(len(pairs))) - set(left):
        total, count = pairs[row]
        found = int.from_bytes(results[16 * row : 16 * row + 16], "little", signed=True)
        assert Decimal(f"{found}e-24") == numeric_quotient(Decimal(f"{total}e-{scale}"), Decimal(count)), pairs[row]


@pytest.mark.parametrize("type_", ["int", "bigint", "numeric(9, 2)", "numeric(30, 18)", "numeric"])
def test_averages_of_groups_and_windows(db, type_):
    db.sql(f"""CREATE TABLE t (id int PRIMARY KEY, n {type_});
        INSERT INTO t SELECT i, CASE WHEN i % 300 > 1 THEN (i * 7919 % 1000 - 400) * 1.25 END
        FROM generate_series(1, 3000) i""")
    assert_alike(
        db, "SELECT avg(n), avg(DISTINCT n), avg(n) FILTER (WHERE n > 0) FROM t GROUP BY id % 300 ORDER BY id % 300"
    )
    assert_alike(db, "SELECT avg(n) OVER (ORDER BY id ROWS 2 PRECEDING) FROM t ORDER BY id")


@pytest.mark.parametrize("type_", ["numeric(8, 2)", "float8"])
def test_texts_become_the_same_numbers(db, type_):
    texts = [
        "0",
        "-0",
        "-0.0",
        "007.5",
        "0.1",
        "1.005",
        "-2.675",
        "999999.99",
        " 3 ",
        "1e2",
        ".5",
        "0.30000000000000004",
    ]
    db.sql("CREATE TABLE t (id int PRIMARY KEY, s text)")
    db.executemany("INSERT INTO t VALUES (?, ?)", list(enumerate([*texts, None])))
    assert_alike(db, f"SELECT s::{type_}, s::{type_}::text FROM t ORDER BY id")


PIECES = r"a b A é 1 . \. \d \W [a-c] [^/] [\d_-] / ( ) (?: | ^ $ * + ? {2} {1,} \s \y *? [[:alpha:]]".split()
TEXTS = ["", "a", "ab", "aab/1.b", "A\n", "\nb", "é1", "٣", "K", "\u212a", "a/b/c", "b_-", "ba.ab", None]


def test_patterns_that_duckdb_gets_match_and_replace_alike(db):
    chance = random.Random(3)
    db.sql("CREATE TABLE t (id int PRIMARY KEY, s text)")
    db.executemany("INSERT INTO t VALUES (?, ?)", list(enumerate(TEXTS)))
    form, matches, replacements = match_form(ignores_case=False, is_negated=False), [], []
    patterns = ["k", r"^(?:a)?([^/]+)/.*$", *("".join(chance.choices(PIECES, k=2 + n % 6)) for n in range(2500))]
    for quoted in (f"'{pattern}'" for pattern in patterns):
        if form(["s", quoted], (), None):
            matches.append(f"s {chance.choice(['~', '!~', '~*'] if matches else ['~*'])} {quoted}")
        replacement = r"'<\1>'" if "(" in quoted else "'-'"
        if replace_form(["s", quoted, replacement], (), None):
            replacements.append(f"regexp_replace(s, {quoted}, {replacement})")
    assert len(matches) > 200 and len(replacements) > 100
    assert_alike(db, f"SELECT {', '.join(matches[:400] + replacements[:300])} FROM t ORDER BY id")


@pytest.mark.parametrize("pattern", ["(a", "a**", "[b-a]", "a{2,1}"])
def test_an_invalid_pattern_has_our_error(db, pattern):
    db.sql("CREATE TABLE t AS SELECT 'a' AS s; SET phantomdb.executor = 'vector'")
    with pytest.raises(InvalidRegularExpression):
        db.sql(f"SELECT s ~ '{pattern}' FROM t").fetchall()
