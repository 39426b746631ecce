"""Frames and files in queries, rows as objects, executemany() and lists of dicts, by open() and connect()."""

from __future__ import annotations

import asyncio
import datetime
import gc
import gzip
import io
import weakref
from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple
from uuid import UUID

import msgspec
import pandas
import polars
import pyarrow as pa
import pyarrow.parquet as pq
import pydantic
import pytest

import phantomdb
from phantomdb import errors
from phantomdb.query.loading.load import FEW_ROWS

pytestmark = pytest.mark.slow

ITEMS = "CREATE TABLE item (id int PRIMARY KEY, name text DEFAULT '?'); INSERT INTO item VALUES (1, 'a'), (2, 'b')"
WANTED = {"id": [2, 3], "Amount": [1.5, None]}


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Its server runs as long as the module's tests."""
    path = tmp_path_factory.mktemp("served") / "data"
    with phantomdb.connect(path):
        yield path


@pytest.fixture
def local() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(ITEMS)
        yield database


@pytest.fixture(params=["open", "connect"])
def db(request: pytest.FixtureRequest) -> Iterator[Any]:
    if request.param == "open":
        yield request.getfixturevalue("local")
        return
    with phantomdb.connect(request.getfixturevalue("folder")) as database:
        database.sql(f"DROP TABLE IF EXISTS item, kept; {ITEMS}")
        yield database


# -------------------------------------------------------------------- frames


@pytest.mark.parametrize(
    "make", [pandas.DataFrame, polars.DataFrame, pa.table, lambda data: pa.table(data).to_reader()]
)
def test_a_frame_is_a_parameter_in_the_place_of_a_table(db, make):
    for _ in range(3):
        text = 'SELECT name, "Amount" FROM item JOIN ? AS w USING (id) WHERE name <> ?'
        assert db.sql(text, [make(WANTED), "x"]).fetchall() == [("b", 1.5)]
    text = "SELECT count(*) FROM :w AS a, :w AS b WHERE a.id >= :least"
    assert db.sql(text, {"least": 3, "w": make(WANTED)}).scalar() == 2


def test_each_run_reads_its_own_frame_and_changes_may_read_one(db):
    for number in (5, 6, 7):
        db.sql("INSERT INTO item (id) SELECT n FROM ?", [pa.table({"n": [number]})])
    db.sql("DELETE FROM item USING ? AS w WHERE item.id = w.id", [pa.table(WANTED)])
    db.sql("CREATE TABLE kept AS SELECT id FROM item UNION SELECT id FROM ?", [pa.table(WANTED)])
    assert db.sql("SELECT array_agg(id ORDER BY id) FROM kept").scalar() == [1, 2, 3, 5, 6, 7]


def test_an_arrow_table_in_the_place_of_a_value_is_still_json(db):
    assert db.sql("SELECT ?::jsonb", [pa.table({"a": [1]})]).scalar() == [{"a": 1}]


@pytest.mark.parametrize("executor", ["row", "vector"])
def test_a_frame_has_the_values_that_a_load_would_store(local, executor):
    columns = {
        "small": pa.array([1, None], pa.uint8()),
        "huge": pa.array([2**64 - 1, 0], pa.uint64()),
        "price": [Decimal("1.50"), None],
        "label": pa.array(["a", "a"]).dictionary_encode(),
        "at": pa.array([1001, None], pa.timestamp("ns", "Europe/Berlin")),
        "day": [datetime.date(2024, 1, 2), None],
        "span": [datetime.timedelta(days=1, seconds=1), None],
        "key": [UUID(int=1), None],
        "tags": [["x"], []],
        "nested": [{"a": 1}, None],
        "nothing": [None, None],
    }
    local.load("kept", pa.table(columns), create=True)
    stored = local.sql("SELECT * FROM kept")
    local.sql(f"SET phantomdb.executor = '{executor}'")
    result = local.sql("SELECT * FROM ?", [pa.table(columns)])
    assert (result.types, result.fetchall()) == (stored.types, stored.fetchall())
    assert local.sql("SELECT count(*) FROM ?", [pa.table(columns)]).scalar() == 2


def test_a_large_frame_goes_to_the_vector_executor_and_is_not_kept(local):
    frame = pandas.DataFrame({"n": range(100_000)})
    assert local.sql("SELECT sum(n) FROM ?", [frame]).scalar() == 4_999_950_000
    assert local.sql("EXPLAIN SELECT sum(n) FROM ?", [frame]).fetchall()[-1][0].startswith("Executor: vector")
    reference = weakref.ref(frame)
    del frame
    gc.collect()
    assert reference() is None


def test_a_registered_frame_is_seen_as_it_is_now_and_only_by_the_admin(local):
    frame = pandas.DataFrame(WANTED)
    local.register("wanted", frame)
    local.register("item", frame)
    for last in (3, 4, 5):
        frame.loc[1, "id"] = last
        assert local.sql("SELECT max(wanted.id), max(name) FROM wanted, item").fetchall() == [(last, "b")]
    with local.session(role="reader") as reader, pytest.raises(errors.UndefinedTable):
        reader.sql("SELECT * FROM wanted")
    with pytest.raises(errors.UndefinedTable):
        local.sql("CREATE VIEW lasting AS SELECT * FROM wanted")
    local.unregister("wanted")
    with pytest.raises(errors.UndefinedTable):
        local.sql("SELECT * FROM wanted")


# -------------------------------------------------------------------- files


@pytest.mark.parametrize("executor", ["row", "vector"])
def test_a_file_is_detected_and_read_anew_by_each_run(db, tmp_path, executor):
    path = tmp_path / "sale.csv.gz"
    db.sql(f"SET phantomdb.executor = '{executor}'")
    for day in (13, 14, 15):
        path.write_bytes(gzip.compress(f"Id;Price;Day\n2;1,50;{day}.01.2024\n".encode()))
        expected = [("b", Decimal("1.50"), datetime.date(2024, 1, day))]
        assert db.sql(f"SELECT name, price, day FROM item JOIN read_file('{path}') USING (id)").fetchall() == expected
    assert db.sql("SELECT count(*) FROM read_csv(?, header => false)", [str(path)]).scalar() == 2
    pq.write_table(pa.table(WANTED), tmp_path / "w.parquet")
    assert db.sql("SELECT amount FROM read_parquet(?)", [str(tmp_path / "w.parquet")]).fetchall() == [(1.5,), (None,)]


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("SELECT * FROM read_file('{}.missing')", errors.FileMissing),
        ("SELECT * FROM read_file('{}', colour => 1)", errors.UndefinedFunction),
        ("SELECT * FROM read_file('{}', kind => 'text', skip => 1)", errors.InvalidArgument),
        ("SELECT * FROM item, read_file(name)", errors.FeatureNotSupported),
        ("CREATE VIEW v AS SELECT * FROM read_file('{}')", errors.FeatureNotSupported),
        ("CREATE MATERIALIZED VIEW v AS SELECT * FROM read_file('{}')", errors.FeatureNotSupported),
        ("DO $$ BEGIN PERFORM * FROM read_file('{}'); END $$", errors.FeatureNotSupported),
    ],
)
def test_what_cannot_be_read_is_refused_by_name(db, tmp_path, text, error):
    (tmp_path / "a.csv").write_text("a,b\n1,2\n")
    with pytest.raises(error):
        db.sql(text.format(tmp_path / "a.csv"))


@pytest.mark.parametrize("role", ["reader", "writer"])
def test_files_have_the_rights_of_load(local, folder, tmp_path, role):
    path = tmp_path / "a.csv"
    path.write_text("a,b\n1,2\n")
    with phantomdb.connect(folder) as remote, remote.session(role=role) as client, local.session(role=role) as session:
        if role == "writer":
            assert client.sql(f"SELECT b FROM read_file('{path}')").scalar() == 2
        else:
            with pytest.raises(errors.InsufficientPrivilege, match="send files"):
                client.sql(f"SELECT b FROM read_file('{path}')")
        assert session.sql("SELECT count(*) FROM ?", [pa.table(WANTED)]).scalar() == 2
        assert local.sql(f"SELECT b FROM read_file('{path}')").scalar() == 2
        for one, argument in ((session, f"'{path}'"), (client, f"'{path}' || ''")):
            for start in ("", "EXPLAIN "):
                with pytest.raises(errors.InsufficientPrivilege, match="files of the server"):
                    one.sql(f"{start}SELECT b FROM read_file({argument})")


# -------------------------------------------------------------------- rows as objects


@dataclass
class Plain:
    name: str
    id: int
    note: str = ""


class Named(NamedTuple):
    id: int
    name: str


class Packed(msgspec.Struct, rename="upper"):
    id: int
    name: str


class Model(pydantic.BaseModel):
    id: int
    name: str


@pytest.mark.parametrize("cls", [Plain, Named, Packed, Model, dict])
def test_rows_become_instances_by_the_names_of_the_columns(db, cls):
    assert db.sql("SELECT id, name FROM item ORDER BY id").into(cls) == [cls(id=1, name="a"), cls(id=2, name="b")]


def test_models_get_nested_objects_and_timedeltas(local):
    class Outer(msgspec.Struct):
        inner: Plain
        span: datetime.timedelta

    result = local.sql("""SELECT '{"id": 1, "name": "a"}'::jsonb AS inner, interval '1 day' AS span""")
    assert result.into(Outer) == [Outer(Plain("a", 1), datetime.timedelta(days=1))]


@pytest.mark.parametrize(
    ("columns", "cls", "error"),
    [
        ("id", Plain, errors.UndefinedColumn),
        ("id", int, errors.InvalidArgument),
        ("id, name, 1 AS other", Named, errors.UndefinedColumn),
        ("id, name, id", Model, errors.DuplicateColumn),
        ("id, NULL AS name", Model, errors.DatatypeMismatch),
        ("id, NULL AS name", Packed, errors.DatatypeMismatch),
    ],
)
def test_rows_that_do_not_fit_the_class_are_refused(local, columns, cls, error):
    with pytest.raises(error):
        local.sql(f"SELECT {columns} FROM item").into(cls)


def test_dicts_refuses_to_lose_a_column(db):
    with pytest.raises(phantomdb.errors.DuplicateColumn, match='several columns are called "a"'):
        db.sql("SELECT 1 AS a, 2 AS a").dicts()


# -------------------------------------------------------------------- executemany, lists of dicts


def test_executemany_counts_its_rows_and_returns_them_in_order(db):
    result = db.executemany("INSERT INTO item VALUES (?)", ((number,) for number in (3, 4)))
    assert (result.tag, result.row_count, result.has_rows) == ("INSERT", 2, False)
    result = db.executemany(
        "UPDATE item SET name = :to WHERE id = :id RETURNING *", [{"id": n, "to": "x"} for n in (4, 9, 3)]
    )
    assert (result.row_count, result.into(Named)) == (2, [(4, "x"), (3, "x")])
    assert db.executemany("DELETE FROM item WHERE id = ? RETURNING id", []).fetchall() == []
    with pytest.raises(errors.SyntaxFailure):
        db.executemany("SELECT ?", [(1,)])


@pytest.mark.parametrize("ending", ["", "RETURNING id"])
@pytest.mark.parametrize("last", [1, "1"])
def test_executemany_is_all_or_nothing_in_a_transaction_too(db, ending, last):
    text = f"INSERT INTO item VALUES (?) {ending}"
    with pytest.raises(errors.UniqueViolation):
        db.executemany(text, [(3,), (last,)])
    with db.transaction() as txn:
        with pytest.raises(errors.UniqueViolation):
            txn.executemany(text, [(4,), (last,)])
        assert txn.executemany(text, [(5,), (6,)]).row_count == 2
    assert db.sql("SELECT array_agg(id ORDER BY id) FROM item").scalar() == [1, 2, 5, 6]


def test_asyncio_has_the_same_for_results_of_several_pages(folder):
    async def work() -> None:
        async with phantomdb.aio.connect(folder) as db, db.transaction() as txn:
            await txn.sql(f"DROP TABLE IF EXISTS item; {ITEMS}")
            result = await txn.executemany("INSERT INTO item VALUES (?) RETURNING *", [[n] for n in range(3, 10_010)])
            assert result.into(Named) == [(n, "?") for n in range(3, 10_010)]
            assert (await txn.sql("SELECT count(*) FROM ?", [pandas.DataFrame(WANTED)])).scalar() == 2

    asyncio.run(work())


@pytest.mark.parametrize("count", [3, FEW_ROWS + 1])  # by a transaction, and as finished tables
@pytest.mark.parametrize("extra", ["", ", twice int GENERATED ALWAYS AS (id * 2) STORED"])  # as columns, and by rows
def test_a_key_that_a_dict_lacks_gets_the_default_and_none_stays_null(db, count, extra):
    db.sql(f"""CREATE TABLE kept (id serial PRIMARY KEY, name text DEFAULT '?', body jsonb DEFAULT '"x"'{extra})""")
    rows = [{"id": 0, "name": None, "body": {"a": 1}}, {"name": "b", "body": None}, *[{}] * (count - 2)]
    assert db.load("kept", rows) == count
    loaded = db.sql("SELECT id, name, body FROM kept ORDER BY id").fetchall()
    assert loaded == [(0, None, {"a": 1}), (1, "b", None), *[(n, "?", "x") for n in range(2, count)]]


def test_the_default_for_a_lacking_key_takes_the_right_to_its_sequence(local):
    local.sql("CREATE TABLE kept (id serial, name text); CREATE ROLE member; GRANT INSERT ON kept TO member")
    local.sql("SET ROLE member")
    with pytest.raises(errors.InsufficientPrivilege, match="sequence"):
        local.load("kept", [{"id": 5}, {"name": "a"}])


def test_load_takes_a_list_of_dicts(db):
    assert db.load("item", []) == 0
    assert db.load("item", [{"id": 3}, {"id": 4}]) == 2
    assert db.sql("SELECT name FROM item WHERE id = 4").scalar() == "?"
    rows = [
        {"n": 1, "price": Decimal("1.50"), "key": UUID(int=1), "details": {"a": 1}},
        {"n": 2**70, "price": 2, "details": {"b": [0.5]}, "late": ["x"]},
    ]
    assert db.load("kept", rows, create=True) == 2
    assert db.sql("SELECT * FROM kept").dicts() == [{**rows[0], "late": None}, {**rows[1], "key": None}]


@pytest.mark.parametrize(
    "values", [(1, "a"), (True, 2), (datetime.date(2024, 1, 1), datetime.datetime(2024, 1, 1, 5)), (object(),)]
)
def test_a_load_refuses_dicts_whose_values_would_change(local, values):
    with pytest.raises(errors.DatatypeMismatch, match='column "a"'):
        local.load("kept", [{"a": value} for value in values], create=True)


# -------------------------------------------------------------------- whose file it is


def test_a_text_with_copy_reads_the_files_of_the_program(db, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # which the server does not follow
    Path("in.csv").write_text("id\n7\n")
    db.sql("COPY (SELECT id + 1 AS id FROM read_file(?)) TO 'out.csv' (FORMAT csv, HEADER)", ["in.csv"])
    assert Path("out.csv").read_text() == "id\n8\n"
    text = (
        "COPY item TO 'new.csv' (FORMAT csv, HEADER); SELECT count(*) FROM read_file('new.csv'), read_file('in.csv') i"
    )
    assert db.sql(text).scalar() == 2


@pytest.mark.parametrize(
    "use",
    [
        lambda db, path: db.executemany("INSERT INTO item SELECT id FROM read_file(?)", [[path]]),
        lambda db, path: db.sql(f"PREPARE later AS SELECT * FROM read_file('{path}')"),
        lambda db, path: db.sql("PREPARE later AS SELECT * FROM read_file($1)"),
        lambda db, path: db.sql("COPY (SELECT * FROM read_file(?)) TO ?", [path, io.BytesIO()]),
        lambda db, path: db.sql(f"COPY (SELECT * FROM read_file(?)) TO '{path}'", [path]),
    ],
)
def test_a_file_that_cannot_be_sent_is_not_read_from_the_server_instead(folder, tmp_path, use):
    path = tmp_path / "in.csv"
    path.write_text("id\n7\n")
    with phantomdb.connect(folder) as db, pytest.raises(errors.FeatureNotSupported, match="the program's files"):
        use(db, str(path))
