"""What the vector executor computes for whole columns, or leaves to DuckDB's patterns, equals the definitions."""

import itertools
import random
import sys
from decimal import Decimal

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.query._ext.rows import arrow as json_columns
from phantomdb.query.arrow.values import exact_decimal, write_document
from phantomdb.query.errors import (
    DivisionByZero,
    InvalidParameterValue,
    InvalidRange,
    InvalidRegularExpression,
    NumericTooWide,
)
from phantomdb.query.executors.vector import functions
from phantomdb.query.executors.vector.kernels import quotient_kernel
from phantomdb.query.functions.text.duckdb_patterns import match_sql, replace_sql, similar_sql
from phantomdb.query.library.functions.templates import formats
from phantomdb.query.values.json import read_json
from tests.support.oracles import numerics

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


@pytest.mark.slow
@pytest.mark.parametrize("type_", ["json", "jsonb"])
def test_fields_of_documents(db, type_):
    chance = random.Random(1)
    db.sql(f"CREATE TABLE t (id int PRIMARY KEY, doc {type_}, key text)")
    rows = [(n, document(chance) if n % 50 else None, chance.choice(["a", "b", "é", "", None])) for n in range(3000)]
    db.executemany(f"INSERT INTO t VALUES (?, ?::text::{type_}, ?)", rows)
    assert_alike(db, "SELECT (doc -> key)::text, doc ->> key, doc -> 'a' ->> 'b' FROM t ORDER BY id")
    assert_alike(db, "SELECT (doc -> (id % 5 - 1))::text, doc ->> (id % 5 - 1) FROM t ORDER BY id")
    paths = ["'{}'", "'{a}'", "'{0}'", "'{a,1}'", "'{-1,b}'", "'{+0,NULL}'", "'{\" 1\",01}'", "ARRAY[key, '0']", "NULL"]
    paths.append("(ARRAY['0', key])[:id % 3]")
    parts = [f"(doc #> {path})::text, doc #>> {path}" for path in paths]
    assert_alike(db, f"SELECT {', '.join(parts)}, {type_}_extract_path_text(doc, '1', key) FROM t ORDER BY id")
    casts = "doc::jsonb::text, doc::text::jsonb::text, doc::text::json::text"
    assert_alike(db, f"SELECT {casts}, jsonb_exists(doc::jsonb, key) FROM t ORDER BY id")


def test_a_text_is_parsed_as_the_definition_does_or_left_to_it():
    chance = random.Random(4)
    texts = [document(chance) for _ in range(1500)]
    texts += [
        r'"\u20ac\u07FF\/\b\f\r\t\\"',
        r'"\ud83d\ude00"',
        r'"\u0000"',
        "-0",
        "-0.00",
        "0.00",
        "[" * 101 + "]" * 101,
    ]
    for text in texts[:] * 4:
        at = chance.randrange(len(text))
        texts.append(text[:at] + chance.choice(["", *'",:{}[]\\0-.eu \n\1\0']) + text[at + chance.randrange(2) :])
    column = pa.array([text.encode() for text in texts])
    _, offsets, data = column.buffers()
    buffers = memoryview(offsets).cast("B").cast("i")[: len(texts) + 1], memoryview(data).cast("B")
    _, ends, documents = json_columns.documents_of(buffers, memoryview(b"\1" * len(texts)), lambda _text: b"")
    found = [documents[start:end] for start, end in itertools.pairwise(memoryview(ends).cast("i"))]
    assert sum(map(bool, found)) > 1000
    for text, encoded in zip(texts, found, strict=True):
        assert not encoded or encoded == write_document(read_json(text)), text


@pytest.mark.slow
@pytest.mark.parametrize("type_", ["json", "jsonb"])
def test_invalid_documents_have_the_same_errors(db, type_):
    texts = ["1", '{"a": 1}', "[]", "", "[1,]", "{,}", '{"a"}', "01", "nul", "1 1", r'"\u0000"', r'"\ud800"', '"\n"']
    assert_cast_alike(db, "text", texts, f"{type_}::text")


@pytest.mark.slow
def test_containment(db):
    chance = random.Random(2)
    db.sql("CREATE TABLE t (id int PRIMARY KEY, doc jsonb)")
    rows = [(n, document(chance, n % 4) if n else None) for n in range(150)]
    db.executemany("INSERT INTO t VALUES (?, ?::text::jsonb)", rows)
    assert_alike(db, "SELECT a.doc @> b.doc, a.doc <@ b.doc FROM t a, t b ORDER BY a.id, b.id")
    assert db.sql("SELECT count(*) > 500 FROM t a, t b WHERE a.doc @> b.doc").fetchall() == [(True,)]


def numerics_of(chance, scale, count):
    edges = [factor * 10**power + step for power in range(34) for factor in (1, 2, 9999) for step in (-1, 0, 1)]
    digits = [chance.choice([*edges, 10**38 - 1, *[chance.randrange(10**12)] * 200]) for _ in range(count)]
    return [Decimal(f"{chance.choice(['', '-']) if one else ''}{one}e-{scale}") for one in digits]


def column_of(values, scale):
    return pa.chunked_array([pa.array([None, *values], pa.decimal128(38, scale))[1:]])


@pytest.mark.parametrize(("upper", "lower"), [(0, 0), (2, 0), (2, 5), (16, 2), (20, 20), (38, 30)])
def test_columns_of_quotients_have_the_digits_of_a_division(upper, lower):
    chance, fit = random.Random(upper), exact_decimal(24)
    pairs = [pair for pair in zip(*[numerics_of(chance, one, 500) for one in (upper, lower)], strict=True) if pair[1]]
    fitting, others = [], []
    for pair in pairs:
        try:
            fit(numerics.numeric_quotient(*pair))
            fitting.append(pair)
        except NumericTooWide:
            others.append(pair)

    def divided(some, gives_scale=False):
        above, below = zip(*some, strict=True)
        kernel = quotient_kernel(numerics.numeric_quotient, gives_scale=gives_scale)
        return kernel.of_columns([column_of(above, upper), column_of(below, lower)]).to_pylist()

    assert divided([*fitting, (None, Decimal(0))]) == [*[numerics.numeric_quotient(*pair) for pair in fitting], None]
    assert divided(pairs, True) == [numerics.scale_of_quotient(*pair) for pair in pairs]
    for pair in others[:20]:
        with pytest.raises(NumericTooWide):
            divided([pair])
    with pytest.raises(DivisionByZero):
        divided([(Decimal(0), Decimal(0))])


@pytest.mark.slow
@pytest.mark.parametrize("type_", ["smallint", "int", "numeric(9, 2)", "numeric(15, 9)"])
def test_variances_and_quotients_of_groups_have_the_same_text(db, type_):
    db.sql(f"""CREATE TABLE t (id int PRIMARY KEY, n {type_});
        INSERT INTO t SELECT i, CASE WHEN i % 300 > 1 THEN (i * 7919 % 1000 - 400) * 1.25 END
        FROM generate_series(1, 700) i""")
    calls = ["stddev(n)", "stddev_pop(n)", "var_samp(n)", "var_pop(n)", "sum(n) / nullif(max(n), 0)"]
    assert_alike(
        db, f"SELECT {', '.join(f'({call})::text' for call in calls)} FROM t GROUP BY id % 450 ORDER BY min(id)"
    )


@pytest.mark.slow
@pytest.mark.parametrize("type_", ["int", "bigint", "numeric(9, 2)", "numeric(30, 18)", "numeric"])
def test_averages_of_groups_and_windows(db, type_):
    db.sql(f"""CREATE TABLE t (id int PRIMARY KEY, n {type_});
        INSERT INTO t SELECT i, CASE WHEN i % 300 > 1 THEN (i * 7919 % 1000 - 400) * 1.25 END
        FROM generate_series(1, 3000) i""")
    assert_alike(
        db, "SELECT avg(n), avg(DISTINCT n), avg(n) FILTER (WHERE n > 0) FROM t GROUP BY id % 300 ORDER BY id % 300"
    )
    assert_alike(db, "SELECT avg(n) OVER (ORDER BY id ROWS 2 PRECEDING) FROM t ORDER BY id")


NUMBERS = """0 -0 -0.0 007.5 0.1 1.005 -2.675 999999.99 1e2 .5 0.30000000000000004 12 -9999 32768 2.5 1.0000000000000001
    999999999999999999 -9223372036854775808 true false 1. +1 "1" null [1]""".split()
MOMENTS = [
    *[f"2024-02-29T23:59:59{end}" for end in ("", "Z", ".5Z", ".1234567Z", "+05:30", "-14", "+15:59", "+24", "-00:30")],
    *["2023-02-29 10:00:00Z", "1000-01-01 00:00:00+14", "1582-10-10 20:00:00Z", "2024-01-01 24:00:00", "2024-01-01"],
]


def assert_cast_alike(db, type_, values, target):
    """Also the errors, so each value that has one gets a query of its own."""
    db.sql(f"CREATE TABLE t (id int PRIMARY KEY, v {type_}); SET phantomdb.executor = 'row'")
    db.executemany(f"INSERT INTO t VALUES (?, ?::{type_})", list(enumerate([*values, None])))
    query, good = f"SELECT v::{target} FROM t WHERE id = ANY (?) ORDER BY id", []
    for number in range(len(values) + 1):
        try:
            db.sql(query, [[number]]).fetchall()
            good.append(number)
        except phantomdb.PhantomError as error:
            db.sql("SET phantomdb.executor = 'vector'")
            with pytest.raises(type(error)):
                db.sql(query, [[number]]).fetchall()
            db.sql("SET phantomdb.executor = 'row'")
    assert len(good) > 2
    assert_alike(db, query.replace("?", f"ARRAY{good}"))


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("type_", ["numeric(8, 2)", "numeric(4)", "numeric", "float8", "smallint", "bigint", "boolean"])
def test_texts_and_documents_become_the_same_numbers(db, type_):
    fitting = [text for text in NUMBERS if type_ != "numeric" or len(text.partition(".")[2]) <= 16]
    assert_cast_alike(db, "text", [*fitting, " 3 "], type_)
    db.sql("DROP TABLE t")
    documents = [text for text in fitting if text not in ("007.5", ".5", "1.", "+1")]
    assert_cast_alike(db, "jsonb", documents, type_)


def test_floats_of_a_program_become_the_same_texts_and_numbers(db):
    db.sql("CREATE TABLE t (id int PRIMARY KEY, doc jsonb)")
    floats = [9.99, -0.0, 3.0, 0.1 + 0.2, 1 / 3, 1e-7, -1234567.890123456, 1e16, 0.0001]
    db.executemany("INSERT INTO t VALUES (?, ?)", [(n, {"x": value}) for n, value in enumerate(floats)])
    casts = ", ".join(f"(doc -> 'x')::{type_}" for type_ in ("float8", "numeric", "numeric(38, 20)", "bigint"))
    assert_alike(db, f"SELECT doc ->> 'x', {casts} FROM t ORDER BY id")
    db.sql("CREATE TABLE marked AS SELECT id, doc::json FROM t")
    assert_alike(db, "SELECT doc::text, doc ->> 'x', doc::jsonb FROM marked ORDER BY id")


@pytest.mark.parametrize("type_", ["timestamp", "timestamptz"])
def test_texts_become_the_same_moments(db, type_):
    db.sql("SET TIME ZONE 'Asia/Kolkata'")
    assert_cast_alike(db, "text", MOMENTS, type_)


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "value",
    [
        """doc::jsonb @> '{"n": 1}'""",
        """'{"n": 1}' <@ doc::jsonb""",
        "jsonb_exists(doc::jsonb, 'n')",
        "doc::text::jsonb ->> 'n'",
        "doc::text::json #>> '{tags,1}'",
        "jsonb_extract_path_text(doc::jsonb, 'tags', '0')",
        "doc -> 'tags' ->> 0",
        "jsonb_typeof(doc::jsonb)",
        "jsonb_array_length(('[' || doc::text || ']')::jsonb)",
        "(SELECT max(v) FROM jsonb_array_elements_text(('[' || (doc ->> 'n') || ']')::jsonb) v)",
        "(SELECT max(key || jsonb_typeof(value)) FROM jsonb_each(doc::jsonb))",
        "age(to_timestamp((doc ->> 'n')::int))",
        "doc ->> 'n' SIMILAR TO '%(1|2)_'",
        "int4range(0, (doc ->> 'n')::int) @> 7",
        "(doc ->> 'price')::numeric",
        "(doc::jsonb -> 'price')::numeric",
        "(doc ->> 'at')::timestamptz",
        "to_date(left(doc ->> 'at', 9) || (1 + (doc ->> 'n')::int % 9), 'YYYY-MM-DD')",
        "date_bin('1 hour', to_timestamp((doc ->> 'n')::int), 'epoch')",
        "make_date((doc ->> 'n')::int, 1, 1) + make_interval(days => (doc ->> 'n')::int)",
        "(doc ->> 'n' || ' days')::interval",
        "jsonb_exists_any(doc::jsonb, '{a,n}')",
        "ARRAY[doc ->> 'n'] @> '{1}'",
        "array_to_string(array_remove(ARRAY[doc ->> 'n'], '1'), ',')",
        "doc ->> 'n' LIKE ANY ('{1%,%2}')",
        "doc ->> 'n' ILIKE '1/_%' ESCAPE '/'",
        "regexp_replace(substring(doc ->> 'n' FROM '[0-9]+'), '1+', '', 'g')",
    ],
)
def test_usual_reports_over_documents_call_no_python_for_each_row(db, value, monkeypatch):
    results, as_array = [], functions._as_array  # also of DuckDB's threads, which the profile does not see
    monkeypatch.setattr(functions, "_as_array", lambda values, *rest: results.extend(values) or as_array(values, *rest))
    db.sql(r"""CREATE TABLE t AS SELECT format('{"n": %s, "price": -%1$s.50, "tags": ["\u00e9\n", "b"], '
        '"at": "2024-05-01T22:00:00Z"}', n)::json AS doc FROM generate_series(1, 2000) n""")
    db.sql("SET phantomdb.executor = 'vector'")
    query, calls = f"SELECT count({value}) FROM t", []
    db.sql(query).fetchall()
    sys.setprofile(lambda _frame, event, _argument: calls.append(event))
    try:
        assert db.sql(query).fetchall() == [(2000,)]
    finally:
        sys.setprofile(None)
    assert calls.count("call") < 1500 and len(results) < 100


PIECES = r"a b A é 1 . \. \d \W [a-c] [^/] [\d_-] / ( ) (?: | ^ $ * + ? {2} {1,} \s \y *? [[:alpha:]]".split()
TEXTS = ["", "a", "ab", "aab/1.b", "A\n", "\nb", "é1", "٣", "K", "\u212a", "a/b/c", "b_-", "ba.ab", None]


@pytest.mark.slow
@pytest.mark.heavy
def test_patterns_that_duckdb_gets_match_and_replace_alike(db):
    chance = random.Random(3)
    db.sql("CREATE TABLE t (id int PRIMARY KEY, s text)")
    db.executemany("INSERT INTO t VALUES (?, ?)", list(enumerate(TEXTS)))
    form, matches, replacements = match_sql(ignores_case=False, is_negated=False), [], []
    patterns = ["k", r"^(?:a)?([^/]+)/.*$", *("".join(chance.choices(PIECES, k=2 + n % 6)) for n in range(2500))]
    for quoted in (f"'{pattern}'" for pattern in patterns):
        if form(["s", quoted], (), None):
            matches.append(f"s {chance.choice(['~', '!~', '~*'] if matches else ['~*'])} {quoted}")
        replacement = r"'<\1>'" if "(" in quoted else "'-'"
        if replace_sql(["s", quoted, replacement], (), None):
            replacements.append(f"regexp_replace(s, {quoted}, {replacement})")
            replacements += [f"regexp_replace(s, {quoted}, {replacement}, 'g')", f"substring(s FROM {quoted})"]
    assert len(matches) > 200 and len(replacements) > 100
    assert_alike(db, f"SELECT {', '.join(matches[:400] + replacements[:600])} FROM t ORDER BY id")


@pytest.mark.slow
def test_duckdb_matches_a_pattern_that_is_a_parameter_by_itself(db, monkeypatch):
    db.sql("CREATE TABLE t AS SELECT 'a' || n AS s FROM generate_series(1, 20) n; SET phantomdb.executor = 'vector'")
    monkeypatch.setattr("phantomdb.query.functions.text.patterns.regular_expression", None)
    assert db.sql("SELECT count(*) FROM t WHERE s ~ ?", ["a1[0-9]"]).scalar() == 10


@pytest.mark.slow
@pytest.mark.parametrize("pattern", ["(a", "a**", "[b-a]", "a{2,1}"])
def test_an_invalid_pattern_has_our_error(db, pattern):
    db.sql("CREATE TABLE t AS SELECT 'a' AS s; SET phantomdb.executor = 'vector'")
    with pytest.raises(InvalidRegularExpression):
        db.sql(f"SELECT s ~ '{pattern}' FROM t").fetchall()


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("escape", ["\\", "/", ""])
def test_patterns_with_an_escape_match_alike(db, escape):
    letters = ["a", "é", "%", "_", escape or "\\"]
    pieces = ["A", *letters[:4], *[escape + letter for letter in letters]]
    for table, parts in (("texts", letters), ("patterns", pieces)):
        values = ["".join(some) for count in range(4) for some in itertools.product(parts, repeat=count)]
        db.sql(f"CREATE TABLE {table} AS SELECT unnest(?::text[]) AS s", [[*values, None]])
    for operator in ("LIKE", "NOT ILIKE"):
        test = f"t.s {operator} p.s ESCAPE '{escape}'"
        assert_alike(db, f"SELECT p.s, count(*) FROM texts t, patterns p WHERE {test} GROUP BY 1 ORDER BY 1")


@pytest.mark.slow
@pytest.mark.parametrize("type_", ["int", "text", "varchar(3)", "char(3)", "citext", "numeric", "float8"])
def test_tests_of_arrays_treat_nulls_alike(db, type_):
    one, other = ("a", "A") if "text" in type_ else ("1", "2")
    arrays = ["{}", "{NULL}", f"{{{one}}}", f"{{{other},NULL}}", f"{{{one},{other},{one}}}"]
    db.sql(f"CREATE EXTENSION citext; CREATE TABLE t (id int PRIMARY KEY, a {type_}[])")
    db.executemany(f"INSERT INTO t VALUES (?, ?::text::{type_}[])", list(enumerate([*arrays, None])))
    values = [
        "x.a @> y.a",
        "x.a <@ y.a",
        "x.a && y.a",
    ]
    shown = "numeric(2,1)[]" if type_ == "numeric" else f"{type_}[]"  # the row executor has each element's own digits
    values += [f"array_remove(x.a, y.a[1])::{shown}", f"array_to_string(x.a::{shown}, ', ')"]
    operators = ["< ANY", "= ALL", "<> ANY", *(["LIKE ANY", "!~ ALL"] if "text" in type_ or "char" in type_ else [])]
    values += [f"x.a[1] {operator} ('{array}')" for operator in operators for array in arrays]
    values += ["(SELECT min(cardinality(array_remove(a, x.a[1]))) FROM t WHERE a && y.a)"]
    assert_alike(db, f"SELECT {', '.join(values)} FROM t x, t y ORDER BY x.id, y.id")


def test_repeated_values_keep_their_rows_and_signs(db):
    db.sql("""CREATE TABLE t AS SELECT n, nullif(n % 5, 0) AS k, 0::float8 * (n % 2 - 0.5) AS zero,
        CASE WHEN n % 2 = 0 THEN interval '1 day' ELSE '24 hours' END AS span FROM generate_series(1, 200) n""")
    values = "quote_nullable(k), gcd(k, 4), gcd(k, n), float8send(zero), format('%s', ARRAY[zero]), format('%s', span)"
    assert_alike(db, f"SELECT {values} FROM t ORDER BY n")
    db.sql("SET phantomdb.executor = 'vector'")
    assert db.sql("SELECT count(DISTINCT gen_random_bytes(16)) FROM t").scalar() == 200


@pytest.mark.slow
def test_times_are_made_of_numbers_alike(db):
    db.sql("""SET TIME ZONE 'Europe/Berlin';
        CREATE TABLE t AS SELECT nullif(n, 7) AS n, to_timestamp(n * 999999.7) AS at FROM generate_series(-99, 99) n""")
    values = ["to_timestamp(946684800 + n / 128::float8)", "to_timestamp(n * 1e8::float8 / 7)"]
    values += ["make_date(2024, 1, 1 + abs(n) % 31)"]
    values += ["make_interval(n, -n, n, 1, n, -n, n * 499999.5)::text", "make_interval(secs => n)::text"]
    for stride in ("7 min", "1 day -1 hour", "14 days", "1 us"):
        values += [f"date_bin('{stride}', at{cast}, '1970-02-03 04:05')" for cast in ("", "::timestamp")]
    for unit in ("years", "month", "weeks", "day", "hours", "minutes", "seconds"):
        values += [f"(n * 9983 || ' {unit}')::interval{fields}::text" for fields in ("", " day")]
    assert_alike(db, f"SELECT {', '.join(values)} FROM t ORDER BY n")


def test_lists_of_keys_pass_over_null(db):
    db.sql("""CREATE TABLE t AS SELECT unnest(ARRAY['{"a": 1}', '["a", "b"]', '1', NULL]::jsonb[]) AS doc""")
    values = [f"doc {operator} '{keys}'" for operator in ("?|", "?&") for keys in ("{a,b}", "{a,NULL}", "{}")]
    assert_alike(db, f"SELECT {', '.join(values)} FROM t ORDER BY doc")


@pytest.mark.slow
@pytest.mark.parametrize("value", ["sum(d)", "ARRAY[NULL, -sum(d)]", "sum(d)::text", "json_agg(sum(d)) OVER ()"])
def test_a_sum_of_hours_that_arrow_cannot_hold_is_right(db, value):
    db.sql("CREATE TABLE t AS SELECT interval '1000 hours' AS d FROM generate_series(1, 10000)")
    expected = db.sql(f"SELECT {value} FROM (SELECT interval '10000000 hours' AS d) t").fetchall()
    assert db.sql(f"SELECT {value} FROM t").fetchall() == expected
    db.sql("SET phantomdb.executor = 'vector'")
    with pytest.raises(phantomdb.PhantomError, match="292 years"):
        db.sql(f"SELECT {value} FROM t").fetchall()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("value", "executor"),
    [
        ("avg(n * interval '1 s') OVER (ORDER BY n)", "vector"),
        ("corr(n, n) OVER (PARTITION BY n % 2)", "rows"),
        ("corr(n, n) OVER (ORDER BY n ROWS 2 PRECEDING)", "vector"),
        ("stddev(n::numeric) OVER (ORDER BY n ROWS 200 PRECEDING)", "rows"),
        ("sum(n) OVER (ORDER BY n)", "vector"),
        ("(SELECT jsonb_build_object(1, 2)) ->> n::text", "rows"),
        ("(SELECT doc ->> t.n FROM (SELECT jsonb_agg(n) AS doc FROM t) a)", "rows"),
        ("max(to_jsonb(ARRAY[n]) ->> n)", "vector"),
    ],
)
def test_python_does_not_get_a_whole_table_for_each_row(db, value, executor):
    db.sql("CREATE TABLE t AS SELECT generate_series(1, 20000) AS n")
    assert f"Executor: {executor}" in str(db.sql(f"EXPLAIN SELECT {value} FROM t").fetchall())


def test_a_running_statistic_takes_each_row_once(db, monkeypatch):
    added = []
    monkeypatch.setattr("phantomdb.query.library.functions.statistics.Moments.add", lambda _, *pair: added.append(pair))
    db.sql("SELECT corr(n, n) OVER (ORDER BY n) FROM generate_series(1, 50) n").fetchall()
    assert len(added) == 50


@pytest.mark.slow
@pytest.mark.parametrize("source", ["ARRAY(SELECT n FROM t WHERE {})", "(SELECT array_agg(n) FROM t WHERE {})::int[]"])
def test_an_array_of_a_subquery_is_joined_by_a_hash(db, source):
    db.sql("CREATE TABLE t AS SELECT nullif(n, 3) AS n FROM generate_series(1, 5) n")
    arrays = [source.format(test) for test in ("n < 3", "n > 9", "n IS DISTINCT FROM 1")]
    values = [f"n {operator} ({array})" for operator in ("= ANY", "<> ALL") for array in arrays]
    assert_alike(db, f"SELECT {', '.join(values)} FROM t ORDER BY n")
    assert_alike(db, f"SELECT * FROM t a LEFT JOIN t b ON a.n + b.n = ANY ({arrays[0]}) ORDER BY 1, 2")
    db.sql("SET phantomdb.executor = 'vector'")
    assert "Hash Join" in str(db.sql(f"EXPLAIN ANALYZE SELECT {values[0]} FROM t").fetchall())


def test_the_blanks_of_patterns_in_an_array_count(db):
    assert db.sql("""SELECT 'ab'::char(4) LIKE ANY ('{"ab  "}')""").scalar() is True


@pytest.mark.parametrize("value", ["NaN", "Infinity"])
def test_a_correlation_with_a_value_that_is_not_finite_is_nan(db, value):
    assert db.sql(f"SELECT corr(a, b)::text FROM (VALUES ('{value}'::float8, 1), (2, 2)) t (a, b)").scalar() == "NaN"


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", ["array_elements", "array_elements_text", "array_length", "each", "each_text", "object_keys"]
)
def test_members_of_documents_and_their_errors(db, name):
    chance, kind = random.Random(5), "array" if "array" in name else "object"
    db.sql("CREATE TABLE t (id int PRIMARY KEY, doc jsonb)")
    db.executemany(
        "INSERT INTO t VALUES (?, ?::text::jsonb)", [(n, document(chance) if n % 50 else None) for n in range(3000)]
    )
    db.sql("INSERT INTO t VALUES (-1, ?)", [{"zz": 1e-7, "b": b"x", "é": 0.5, "a": None}])
    assert_alike(db, "SELECT jsonb_typeof(doc), jsonb_typeof(doc -> 'b') FROM t ORDER BY id")
    query = f"SELECT m::text FROM t, jsonb_{name}(CASE jsonb_typeof(doc) WHEN '{{}}' THEN doc END) WITH ORDINALITY m"
    assert_alike(db, query.format(kind) + " ORDER BY id, ordinality")
    db.sql("SET phantomdb.executor = 'vector'")
    for other in {"array", "object", "null", "string"} - {kind}:
        with pytest.raises(InvalidParameterValue, match="cannot"):
            db.sql(query.format(other)).fetchall()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["percentile_cont", "percentile_disc"])
@pytest.mark.parametrize("order", ["x", "x DESC", "n NULLS FIRST"])
def test_percentiles_round_alike(db, name, order):
    db.sql("""CREATE TABLE t AS SELECT g, nullif(n, 1) AS n, sin(nullif(n, 1) * g) AS x
        FROM generate_series(1, 30) g, generate_series(1, g) n;
        INSERT INTO t VALUES (3, 0, 'NaN'), (4, 0, 'Infinity'), (4, 0, 'Infinity'), (5, 0, '-Infinity')""")
    fractions = ["0.28", "ARRAY[0, 0.1, 0.28, 0.99, 1]", "ARRAY[0.5, NULL]", "'{}'::float8[]"]
    values = [f"({name}({one}) WITHIN GROUP (ORDER BY {order}) FILTER (WHERE g <> 9))::text" for one in fractions]
    assert_alike(db, f"SELECT {', '.join(values)} FROM t GROUP BY g ORDER BY g")


def test_a_correlation_has_the_last_digit_of_postgresql(db):
    db.sql("CREATE TABLE t AS SELECT g, sin(n * g) AS y, n FROM generate_series(1, 20) g, generate_series(1, 9) n")
    test = "corr(y, n) = regr_sxy(y, n) / sqrt(regr_sxx(y, n) * regr_syy(y, n))"
    assert db.sql(f"SELECT DISTINCT {test} FROM t GROUP BY g").fetchall() == [(True,)]


@pytest.mark.slow
@pytest.mark.parametrize("zone", ["UTC", "Pacific/Kiritimati", "America/Adak"])
def test_ages_and_averages_of_intervals(db, zone):
    db.sql(f"""SET TIME ZONE '{zone}'; CREATE TABLE t AS SELECT n, now() + nullif(n % 300, 0) * interval '31:07' AS at,
        make_interval(0, n % 29, 0, -nullif(n % 7, 0), n, 0, n / 7.0) AS d FROM generate_series(-400, 300) n""")
    values = "avg(d)::text, avg(DISTINCT d)::text, (avg(d) FILTER (WHERE n > 9))::text"
    assert_alike(db, f"SELECT {values} FROM t GROUP BY n % 14 ORDER BY n % 14")
    assert_alike(db, "SELECT (avg(d) OVER (ORDER BY n ROWS 2 PRECEDING))::text FROM t ORDER BY n")
    with db.transaction() as one_moment:
        assert_alike(
            one_moment, "SELECT age(at)::text, age(at::timestamp)::text, age(at::date)::text FROM t ORDER BY n"
        )


@pytest.mark.slow
def test_patterns_of_similar_to_match_alike(db):
    chance, pieces = random.Random(6), [*PIECES, *r"% % % _ _ \% \_ [%_] [.] '' a b".split(), " "]
    db.sql("CREATE TABLE t AS SELECT unnest(?::text[]) AS s", [[*TEXTS, *"%_.^$' ", "a%", "^a"]])
    patterns = sorted({f"'{''.join(chance.choices(pieces, k=1 + n % 6))}'" for n in range(3000)})
    form = similar_sql(is_negated=False)
    tests = [f"s {chance.choice(['', 'NOT'])} SIMILAR TO {one}" for one in patterns if form(["s", one], (), None)]
    assert len(tests) > 300
    assert_alike(db, f"SELECT {', '.join(tests)} FROM t ORDER BY s")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "element", "points"),
    [
        ("int4range", "int", "-2147483648,0,1"),
        ("int8range", "bigint", "-9,10,9223372036854775806"),
        ("daterange", "date", "0001-01-01,0001-01-02,9999-12-31"),
        ("tsrange", "timestamp", "0099-01-01,2024-01-01 00:00:00.12,2024-01-01 00:00:00.120001"),
        ("tstzrange", "timestamptz", "0099-01-01,2024-01-01 00:00:00.12,2024-01-01 00:00:00.120001"),
    ],
)
def test_ranges_are_made_and_tested_alike(db, name, element, points):
    made = ", ".join(f"{name}(a.v, b.v{brackets})" for brackets in ("", ", '[]'", ", '(]'", ", '()'"))
    pairs = "p a, p b WHERE (a.v <= b.v) IS NOT FALSE"
    db.sql(f"SET TIME ZONE 'Asia/Kolkata'; CREATE TABLE p AS SELECT unnest('{{{points},NULL}}'::{element}[]) AS v")
    db.sql(f"CREATE TABLE t AS SELECT DISTINCT unnest(ARRAY[{made}, NULL]) AS r FROM {pairs}")
    if "int" not in name:
        db.sql("INSERT INTO t VALUES ('[-infinity,infinity]'), ('(2024-01-01,infinity)'), ('[infinity,)')")
    assert_alike(db, f"SELECT {made} FROM {pairs} ORDER BY a.v, b.v")
    assert_alike(db, "SELECT a.r @> b.r, a.r <@ b.r, a.r && b.r FROM t a, t b ORDER BY a.r, b.r")
    constant = f"'[{points.partition(',')[2]}]'::{name}"
    assert_alike(db, f"SELECT r @> v, v <@ {constant}, {name}(v, NULL) && r FROM t, p ORDER BY r, v")
    db.sql("SET phantomdb.executor = 'vector'")
    with pytest.raises(InvalidRange):
        db.sql(f"SELECT {name}(a.v, b.v) FROM p a, p b").fetchall()


@pytest.mark.slow
@pytest.mark.parametrize("type_", ["int", "bigint", "numeric(9, 2)", "numeric"])
def test_only_the_averages_of_top_groups_are_divided(db, type_):
    db.sql(
        f"CREATE TABLE t AS SELECT n % 9 AS g, (nullif(n % 9, 7) * n * n / 7.0)::numeric(9, 2)::{type_} AS v "
        "FROM generate_series(1, 60) n"
    )
    query = (
        "SELECT avg(v), g + 1, round(avg(DISTINCT v), 1) + g, count(*) FROM t GROUP BY g ORDER BY {} LIMIT 4 OFFSET 1"
    )
    for order in ("1", "3, g", "4, 2 DESC", "max(v) DESC"):
        assert_alike(db, query.format(order))
    if type_ == "bigint":
        db.sql("INSERT INTO t VALUES (99, 1e18)")  # too wide for the vector executor's averages
        assert_alike(db, query.format("g"))


@pytest.mark.parametrize("mode", ["", "FM"])
@pytest.mark.parametrize("template", ["9,990.09", "S0999.99", '"{0}1"999D9PR', "999th", "99V9MI", ".999", "L9G999"])
def test_a_kept_layout_writes_a_number_as_its_template_does(mode, template, monkeypatch):
    numbers = [Decimal(n * 37).scaleb(-(n % 5)) for n in range(-200, 300)]
    kept = [formats.format_numeric(number, mode + template) for number in numbers]
    monkeypatch.setattr(formats, "_layout", lambda *_: None)
    assert kept == [formats.format_numeric(number, mode + template) for number in numbers]
