"""The types vector and halfvec: pgvector's answers and errors, and lists and NumPy arrays by every way in and out."""

from __future__ import annotations

import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pandas
import psycopg
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import phantomdb
from phantomdb import dbapi
from phantomdb.errors import QueryError
from phantomdb.files.export import write_named
from phantomdb.query.library.types.vectors.data_types import Halfvec, Vector
from phantomdb.query.loading.formats import FileFormat
from tests.support.postgresql.wire import served, user_of

TABLE = "CREATE EXTENSION vector; CREATE TABLE item (id int PRIMARY KEY, v vector(3), h halfvec)"

# What pgvector 0.8.1 answers, as text.
ANSWERS = {
    "' [ 1.5 , -0,1e-46, +1e10,1e-5,123456789,0.0001, 1e6,100000, .5,5.] '::vector": (
        "[1.5,-0,0,1e+10,1e-05,1.2345679e+08,0.0001,1e+06,100000,0.5,5]"
    ),
    "'[65519,0.1,1e-8,1e-7]'::halfvec": "[65504,0.099975586,0,1.1920929e-07]",
    "ARRAY[1, 2]::vector(2)": "[1,2]",
    "ARRAY[1.5]::halfvec::vector::real[]": "{1.5}",
    "ARRAY['[1,2]'::vector]": '{"[1,2]"}',
    "to_jsonb('[1,2]'::vector)": '"[1,2]"',
    "'[0,0]'::vector <-> '[3,4]'": "5",
    "'[1,2]'::vector <-> '[1,3]'::halfvec": "1",
    "'[3e38]'::vector <-> '[-3e38]'": "Infinity",
    "'[1,2]'::vector <#> '[3,4]'": "-11",
    "'[1,2]'::halfvec <+> '[3,-4]'": "8",
    "'[1,1]'::vector <=> '[-1.1,-1.1]'": "2",
    "'[1,2]'::vector <=> '[2,4]'": "0",
    "'[0,0]'::vector <=> '[1,1]'": "NaN",
    "inner_product('[1,2]'::halfvec, '[3,4]')": "11",
    "'[1,2]'::vector + '[3,4]' - '[1,1]'::vector * '[0.5,2]' || '[7]'": "[3.5,4,7]",
    "'[1,2]'::vector < '[1,2,0]' AND '[2]'::vector > '[1,5]' AND '[0]'::halfvec = '[-0]'": "true",
    "subvector('[1,2,3]'::vector, 0, 2)": "[1]",
    "subvector('[1,2,3]'::halfvec, 2, 9)": "[2,3]",
    "l2_normalize('[3e38,3e38]'::vector)": "[0.70710677,0.70710677]",
    "l2_normalize('[0,0]'::vector)": "[0,0]",
    "vector_norm('[3e37,4e37]')": "5.000000042966943e+37",
    "l2_norm('[3,4]'::halfvec) + vector_dims('[1,2,3]'::halfvec)": "8",
    "binary_quantize('[1,0,-1]'::vector)": "100",
    "B'101' <~> B'110'": "2",
    "B'101' <%> B'111'": "0.33333333333333337",
    "B'000' <%> B'000'": "1",
    "(SELECT avg(v) FROM (VALUES ('[3e38,1]'::vector), ('[3e38,2]'), (NULL)) t (v))": "[3e+38,1.5]",
    "(SELECT sum(v) FROM (VALUES ('[1,1]'::halfvec), ('[3,2]'), (NULL)) t (v))": "[4,3]",
    "(SELECT avg(v) FROM (VALUES (NULL::vector)) t (v))": None,
}
ERRORS = {
    "'[1,NaN]'::vector": "22000 NaN not allowed in vector",
    "'[-inf]'::halfvec": "22000 infinite value not allowed in halfvec",
    "'[4e38]'::vector": '22003 "4e38" is out of range for type vector',
    "'[65520]'::vector::halfvec": '22003 "65520" is out of range for type halfvec',
    "'[ ]'::vector": "22000 vector must have at least 1 dimension",
    **{f"'{text}'::vector": "22P02 invalid input" for text in ("", "[", "[1,]", "[1,2", "1,2", "[1]x", "[1 2]", "[é]")},
    "'[1,2]'::vector(3)": "22000 expected 3 dimensions, not 2",
    "'[1]'::vector(0)": "22023 dimensions for type vector must be at least 1",
    "'[1]'::vector(16001)": "22023 dimensions for type vector cannot exceed 16000",
    "ARRAY[1, NULL]::vector": "22004 array must not contain nulls",
    "ARRAY[[1]]::vector": "22000 array must be 1-D",
    "'{1e39}'::float8[]::vector": "22000 infinite value not allowed in vector",
    "array_fill(1, ARRAY[16000])::vector || '[1]'": "54000 vector cannot have more than 16000 dimensions",
    "('[' || repeat('1,', 16000) || '1]')::vector": "54000 vector cannot have more than 16000 dimensions",
    "'[1,2]'::halfvec <-> '[1]'": "22000 different halfvec dimensions 2 and 1",
    "'[3e38]'::vector + '[3e38]'": "22003 value out of range: overflow",
    "'[1e-4]'::halfvec * '[1e-4]'": "22003 value out of range: underflow",
    "subvector('[1,2,3]'::vector, -1, 2)": "22000 vector must have at least 1 dimension",
    "avg(v) FROM (VALUES ('[1]'::vector), ('[1,2]')) t (v)": "22000 expected 1 dimensions, not 2",
    "B'101' <~> B'11'": "22000 different bit lengths 3 and 2",
    "'{1:1}/2'::sparsevec": "0A000 type sparsevec is not supported",
}


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(TABLE)
        yield database


@pytest.fixture(params=["open", "connect"])
def either(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Any]:
    with getattr(phantomdb, request.param)(tmp_path / "data") as database:
        database.sql(TABLE)
        yield database


def test_expressions_give_pgvectors_answers(db: phantomdb.Database) -> None:
    assert {text: db.sql(f"SELECT ({text})::text").scalar() for text in ANSWERS} == ANSWERS


def test_wrong_values_give_pgvectors_errors(db: phantomdb.Database) -> None:
    for text, expected in ERRORS.items():
        with pytest.raises(QueryError) as caught:
            db.sql(f"SELECT {text}").fetchall()
        assert f"{caught.value.sqlstate} {caught.value}".startswith(expected), text


def test_the_text_of_any_float_is_read_back_and_is_the_shortest() -> None:
    numbers = np.random.default_rng(1).integers(0, 2**32, 10_000, dtype="u4").view("f4")
    numbers = numbers[np.isfinite(numbers)]
    text = Vector.values.format(numbers.tobytes())
    assert Vector.values.parse(text) == numbers.tobytes()
    pairs = zip(numbers, text[1:-1].split(","), strict=True)
    # NumPy takes a tie between two floats for the even one, and PostgreSQL does not; only large integers have ties.
    assert all(float(str(number)) == float(written) for number, written in pairs if not 1e7 < abs(number) < 1e14)


def test_halves_are_rounded_and_widened_as_numpy_does_it() -> None:
    halves = np.arange(1 << 16, dtype="u2").view("f2")
    halves = halves[np.isfinite(halves)]
    assert Halfvec.values.reals(halves.tobytes()) == halves.astype("f4").tobytes()
    ties = (halves[:31_743].astype("f4") + halves[1:31_744].astype("f4")) / 2
    for numbers in (ties[::2], ties[1::2], np.nextafter(ties[::2], np.float32(0)), -ties[::2] * np.float32(1.0001)):
        assert Halfvec.values.of_reals(numbers.tobytes()) == numbers.astype("f2").tobytes()


def test_lists_and_numpy_arrays_are_vectors(either: Any) -> None:
    given = [[1, 2, 3], [1.5, 2, 3], (1.0, 2.0, 4.0), np.array([1, 2, 5], "f4"), np.arange(3), "[1,2,7]", None]
    for _ in range(3):  # a statement that is repeated takes a fast path
        either.sql("DELETE FROM item")
        for number, vector in enumerate(given):
            either.sql("INSERT INTO item VALUES (?, ?, ?)", [number, vector, vector])
        for number, vector in enumerate(given[:-1]):
            assert either.sql("SELECT id FROM item ORDER BY v <-> ? LIMIT 1", [vector]).scalar() == number
            assert either.sql("SELECT id FROM item ORDER BY ? <-> h LIMIT 1", [vector]).scalar() == number
            assert either.sql("SELECT id FROM item WHERE v = ?", [vector]).scalar() == number
        assert either.sql("SELECT v, h FROM item WHERE id = ?", [1]).fetchall() == [([1.5, 2, 3], [1.5, 2, 3])]
    for wrong in ([1.0, 2.0], [], [1.0, None, 2.0], np.ones((3, 3)), np.array([1, 2, np.nan]), ["a", "b", "c"]):
        with pytest.raises(QueryError):
            either.sql("INSERT INTO item VALUES (9, ?)", [wrong])


@pytest.mark.slow
def test_many_rows_come_in_and_go_out_as_frames(either: Any) -> None:
    matrix = np.arange(3000, dtype="f4").reshape(-1, 3)
    either.load("item", pandas.DataFrame({"id": range(1000), "v": list(matrix)}))
    fixed = pa.FixedSizeListArray.from_arrays(pa.array(matrix.ravel()), 3)
    either.load("item", pa.table({"id": range(1000, 2000), "v": fixed, "h": ["[1]"] * 1000}))
    either.load("item", [{"id": 2000, "v": matrix[1]}, {"id": 2001, "v": [3, 4, 5]}])
    table = either.sql("SELECT v, h FROM item ORDER BY id").arrow()
    assert table.schema.types == [pa.list_(pa.float32())] * 2
    assert table["v"].to_pylist() == [*matrix.tolist(), *matrix.tolist(), [3, 4, 5], [3, 4, 5]]
    assert table["h"].to_pylist()[999:1001] == [None, [1]]
    assert either.sql("SELECT ARRAY[v] AS v FROM item WHERE id = 1").arrow()["v"].to_pylist() == [[[3, 4, 5]]]
    assert (np.stack(either.sql("SELECT v FROM item WHERE id < 1000 ORDER BY id").pandas()["v"]) == matrix).all()


def test_the_db_api_takes_many_arrays(db: phantomdb.Database) -> None:
    cursor = dbapi.connect(db, autocommit=True).cursor()
    cursor.executemany("INSERT INTO item (id, v) VALUES (?, ?)", list(enumerate(np.eye(3))))
    assert cursor.execute("SELECT sum(v) FROM item").fetchall() == [([1, 1, 1],)]


def test_many_arrays_and_numpys_numbers_are_taken_with_returning(either: Any) -> None:
    rows = list(zip(np.arange(2), np.eye(2, 3), strict=True))
    result = either.executemany("INSERT INTO item (id, v) VALUES (?, ?) RETURNING id, v", rows)
    assert result.fetchall() == [(0, [1, 0, 0]), (1, [0, 1, 0])]


@pytest.mark.parametrize(
    "statement",
    [
        "INSERT INTO item (id, v) VALUES ($1, $2)",
        "INSERT INTO item (id, v, h) VALUES ($1, $2, $2) ON CONFLICT (id) DO UPDATE SET v = excluded.v",
        "INSERT INTO item (id, v) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET v = $2",
        "INSERT INTO item (id, v) VALUES ($1 + 0 * cardinality($2), $2)",
    ],
)
def test_an_array_is_stored_or_refused_as_its_list_is(db: phantomdb.Database, statement: str) -> None:
    def outcome(value: object) -> object:
        db.sql("DELETE FROM item")
        try:
            db.sql(statement, [1, value])
        except QueryError as error:
            return error.sqlstate
        return db.sql("SELECT v, h FROM item").fetchall()

    numbers = np.array([0.1, -2, 3e-40, 4, 5, 6])
    arrays = [numbers[:3].astype(code) for code in ("f8", "f4", "f2", ">f4", ">f8", "i4")]
    arrays += [numbers[::2], numbers.astype("f4")[::-2], numbers, numbers.reshape(3, 2), numbers[:0]]
    arrays += [np.array([1, 2, odd]) for odd in (np.nan, np.inf, 1e300, 1e5)]
    arrays += [np.ma.array(numbers[:3], mask=[0, 1, 0]), np.array(1.0)]
    for _ in range(2):  # a statement that is repeated takes a fast path
        for array in arrays:
            assert outcome(array) == outcome(array.tolist()), repr(array)


@pytest.mark.parametrize("name", ["item.csv", "item.parquet", "item.jsonl"])
def test_an_exported_file_is_loaded_again(db: phantomdb.Database, tmp_path: Path, name: str) -> None:
    db.sql("INSERT INTO item VALUES (1, '[1,2,0.1]', '[5]'), (2, NULL, NULL)")
    rows = db.sql("TABLE item").fetchall()
    kind = name.partition(".")[2]
    with (tmp_path / name).open("wb") as file:
        write_named(db.frontend("sql"), "item", file, FileFormat(kind, ",", "", has_header=True))
    if kind == "parquet":
        assert pq.read_table(tmp_path / name)["h"].to_pylist() == [[5], None]
    db.sql("DELETE FROM item")
    db.load("item", tmp_path / name)
    assert db.sql("TABLE item").fetchall() == rows


def test_postgresqls_protocol_has_both_forms(db: phantomdb.Database) -> None:
    binary = struct.pack(">HH3f", 3, 0, 1, 2, 3)
    with (
        served(db) as port,
        psycopg.connect(host="127.0.0.1", port=port, user=user_of(port), dbname="main", autocommit=True) as connection,
    ):
        connection.execute("INSERT INTO item VALUES (1, %s, %s)", [[1.0, 2.0, 3.0], "[0.5]"])
        assert connection.execute("SELECT v, h FROM item").fetchall() == [("[1,2,3]", "[0.5]")]
        found = connection.execute("SELECT v, h FROM item", binary=True).fetchall()
        assert found == [(binary, struct.pack(">HHe", 1, 0, 0.5))]

        def copy(value: bytes) -> None:
            with connection.cursor().copy("COPY item (id, v) FROM STDIN (FORMAT binary)") as rows:
                rows.set_types(["int4", "bytea"])
                rows.write_row((2, value))

        for wrong in (binary[:-1], b"", b"\0\3\0\1" + binary[4:], binary[:-4] + b"\x7f\xc0\0\0"):
            with pytest.raises(psycopg.DataError):
                copy(wrong)
        copy(binary)
        assert connection.execute("SELECT count(*) FROM item WHERE v <-> %s = 0", [[1, 2, 3]]).fetchone() == (2,)


def test_graphql_has_lists_of_floats(db: phantomdb.Database) -> None:
    insert = "mutation ($v: [Float!]) { insertItem(rows: [{id: 1, v: $v, h: [1, 0.5]}]) { v h } }"
    answer = db.graphql(insert, {"v": [1, 2, 3.5]})
    assert answer.data == {"insertItem": [{"v": [1, 2, 3.5], "h": [1, 0.5]}]}, answer.errors
    db.graphql("mutation { updateItem(where: {v: {eq: [1, 2, 3.5]}}, set: {v: [4, 5, 6]}) { id } }")
    assert db.graphql("{ item(where: {v: {ne: null}}) { v } }").data == {"item": [{"v": [4, 5, 6]}]}
    assert "expected 3 dimensions" in str(db.graphql(insert.replace("id: 1", "id: 2"), {"v": [1]}).errors)


def test_documents_show_lists(db: phantomdb.Database) -> None:
    db.sql("INSERT INTO item VALUES (1, '[1,2,3]')")
    assert db.collection("item").find_one()["v"] == [1, 2, 3]


@pytest.mark.slow
def test_numpy_is_not_loaded_for_lists() -> None:
    program = f"""
import phantomdb, sys
db = phantomdb.open(":memory:")
db.sql({TABLE!r})
db.sql("INSERT INTO item VALUES (1, ?)", [[1.0, 2.0, 3.0]])
assert db.sql("SELECT v FROM item ORDER BY v <=> ? LIMIT 1", [[1, 1, 1]]).scalar() == [1, 2, 3]
assert "numpy" not in sys.modules
"""
    subprocess.run([sys.executable, "-c", program], check=True)
