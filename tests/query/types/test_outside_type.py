"""A program adds a data type of its own with one class, through phantomdb.plugin alone."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

import phantomdb
from phantomdb import dbapi
from phantomdb.errors import InvalidArgument, InvalidTextRepresentation, UndefinedFunction
from phantomdb.plugin import INT, Cast, CastContext, DataType, Kind, Type, register_type, scalar_function
from tests.support.registries import without_traces


@dataclass(frozen=True)
class Version:
    parts: tuple[int, ...]

    def __str__(self) -> str:
        return ".".join(map(str, self.parts))


class VersionType(DataType):
    """1.9 comes before 1.10, and 1.2 equals 1.2.0. It is stored as bytes, one for each part."""

    name, oid, array_oid = "version", 15000, 15001
    storage = Kind.BYTES
    is_canonical = False
    python_classes = (f"{__name__}.Version",)

    def parse(self, text: str) -> bytes:
        try:
            return bytes(map(int, text.split(".")))
        except ValueError:
            raise InvalidTextRepresentation(f'invalid version: "{text}"') from None

    def format(self, value: bytes) -> str:
        return ".".join(map(str, value))

    def key(self, value: bytes) -> bytes:
        return value.rstrip(b"\0")

    def cast_from(self, source: Type) -> Cast | None:
        return Cast(CastContext.ASSIGNMENT, lambda major: bytes([major])) if source == INT else None

    def to_python(self, value: bytes) -> Version:
        return Version(tuple(value))

    def to_arrow(self, column: pa.Array) -> pa.Array:
        return pa.array([None if value is None else list(value) for value in column.to_pylist()], pa.list_(pa.uint8()))


class Opaque(DataType):
    name, oid = "opaque", 15002
    is_comparable = False

    def parse(self, text: str) -> str:
        return text


@pytest.fixture(scope="module", autouse=True)
def registered() -> Iterator[None]:
    with without_traces():
        register_type(VersionType)
        register_type(Opaque)
        scalar_function("major_of", (VersionType.declare(),), INT, lambda value: value[0], summary="the first part")
        yield


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path) as database:
        database.sql("CREATE TABLE release (id int PRIMARY KEY, v version, older version[])")
        database.sql("INSERT INTO release VALUES (1, '1.10', '{1.9,1.2}'), (2, '1.9', NULL), (3, '1.9.0', NULL)")
        database.sql("INSERT INTO release VALUES (4, 2)")
        yield database


def first(db: phantomdb.Database, query: str, *parameters: Any) -> list[Any]:
    return [row[0] for row in db.sql(query, parameters)]


@pytest.mark.parametrize("executor", ["row", "vector"])
def test_it_sorts_and_groups_by_its_key(db: phantomdb.Database, executor: str) -> None:
    db.sql(f"SET phantomdb.executor = {executor}")
    assert first(db, "SELECT id FROM release ORDER BY v, id") == [2, 3, 1, 4]
    assert first(db, "SELECT count(*) FROM release GROUP BY v ORDER BY v") == [2, 1, 1]
    assert first(db, "SELECT max(v) FROM release WHERE major_of(v) = 1") == [Version((1, 10))]
    assert first(db, "SELECT v::text FROM release WHERE '1.2.0' = ANY (older)") == ["1.10"]


def test_programs_pass_and_get_its_python_class(db: phantomdb.Database) -> None:
    for _ in range(3):  # a repeated statement takes another way
        assert first(db, "SELECT id FROM release WHERE v = ? ORDER BY id", Version((1, 9))) == [2, 3]
        assert first(db, "SELECT id FROM release WHERE older = ?", ["1.9.0", "1.2"]) == [1]
        assert first(db, "SELECT older FROM release WHERE id = ?", 1) == [[Version((1, 9)), Version((1, 2))]]
    with db.transaction() as transaction:
        assert transaction.sql("UPDATE release SET v = ? WHERE id = 4 RETURNING v", ["3"]).scalar() == Version((3,))
    with dbapi.connect(":memory:") as connection:
        assert connection.execute("SELECT '1.2'::version").fetchall() == [(Version((1, 2)),)]
    with pytest.raises(InvalidTextRepresentation):
        db.sql("INSERT INTO release VALUES (5, 'one')")


def test_it_has_its_forms_in_arrow_json_and_graphql(db: phantomdb.Database) -> None:
    result = db.sql("SELECT v FROM release WHERE id = 1")
    assert result.arrow().to_pylist() == [{"v": [1, 10]}]
    assert "1.10" in repr(result)
    assert first(db, "SELECT to_jsonb(older) FROM release WHERE id = 1") == [["1.9", "1.2"]]
    answer = db.graphql('{ release(where: {v: {gt: "1.9"}}, orderBy: {v: ASC}) { v older } }')
    assert answer.data == {"release": [{"v": "1.10", "older": ["1.9", "1.2"]}, {"v": "2", "older": None}]}


def test_the_catalog_shows_it(db: phantomdb.Database) -> None:
    types = "SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'release'::regclass"
    assert first(db, f"{types} AND attnum > 1 ORDER BY attnum") == ["version", "version[]"]
    assert first(db, "SELECT typarray FROM pg_type WHERE oid = 'version'::regtype") == [15001]


@pytest.mark.slow
def test_a_process_without_the_type_is_told_so(db: phantomdb.Database, tmp_path: Path) -> None:
    db.close()
    program = f"import phantomdb; phantomdb.open({str(tmp_path)!r}).sql('SELECT id FROM release ORDER BY v')"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert 'type "version" is not registered' in done.stderr


@pytest.mark.slow
def test_a_process_without_the_type_leaves_its_indexes_alone(db: phantomdb.Database, tmp_path: Path) -> None:
    db.sql("CREATE INDEX ON release (v)")
    db.close()
    program = f"import phantomdb; print(phantomdb.open({str(tmp_path)!r}).sql('SELECT count(*) FROM release').scalar())"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert (done.stdout, done.stderr) == ("4\n", "")


SEAT = """
from phantomdb.plugin import INT, DataType, register_type, scalar_function

@register_type
class Seat(DataType):
    name, oid, array_oid = "seat", 15100, 15101

    def parse(self, text):
        return text.upper()

    def key(self, value):
        return value.zfill(3).encode()

scalar_function("row_of", (Seat.declare(),), INT, lambda value: int(value[:-1]))
"""


@pytest.mark.slow
@pytest.mark.heavy
def test_an_installed_package_brings_its_type_beside_a_broken_one(tmp_path: Path) -> None:
    (about := tmp_path / "seats-1.dist-info").mkdir()
    (about / "METADATA").write_text("Name: seats\nVersion: 1\n")
    (about / "entry_points.txt").write_text("[phantomdb.types]\nbroken = no_such_module\nseat = seats\n")
    (tmp_path / "seats.py").write_text(SEAT)
    path = os.pathsep.join(filter(None, [str(tmp_path), os.environ.get("PYTHONPATH")]))

    def run(way: str, text: str) -> subprocess.CompletedProcess[str]:
        program = f"import phantomdb\nwith phantomdb.{way}({way!r}) as db: print(db.sql({text!r}).scalar())"
        environment = {**os.environ, "PYTHONPATH": path}
        return subprocess.run(
            [sys.executable, "-c", program], cwd=tmp_path, env=environment, capture_output=True, text=True, check=True
        )

    made = run("open", "CREATE TABLE t (s seat PRIMARY KEY); INSERT INTO t VALUES ('9a'), ('10a'); SELECT 1")
    assert 'the plug-in "broken" cannot be loaded' in made.stderr
    assert run("open", "SELECT row_of(s) FROM t WHERE s > '9a'").stdout == "10\n"
    assert run("connect", "SELECT oid FROM pg_type WHERE typname = 'seat'").stdout == "15100\n"  # as drivers ask


def test_a_type_without_equality_is_not_compared(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE box (content opaque); INSERT INTO box VALUES ('a'), ('b'); ANALYZE box")
    assert first(db, "SELECT content FROM box") == ["a", "b"]
    for query in ("SELECT DISTINCT content FROM box", "SELECT 1 FROM box WHERE content = 'a'"):
        with pytest.raises(UndefinedFunction):
            db.sql(query)


@pytest.mark.slow
@pytest.mark.parametrize(
    "query",
    [
        "SELECT content < content FROM box",
        "SELECT 1 FROM box WHERE content IN ('a', 'b')",
        "SELECT 1 FROM box WHERE content BETWEEN 'a' AND 'b'",
        "SELECT 1 FROM box WHERE content IN (SELECT content FROM box)",
        "SELECT 1 FROM box JOIN box other USING (content)",
        "SELECT 1 FROM box ORDER BY ARRAY[content]",
        "SELECT 1 FROM box GROUP BY content",
        "SELECT DISTINCT content FROM box",
        "SELECT DISTINCT ON (content) 1 FROM box",
        "SELECT count(DISTINCT content) FROM box",
        "SELECT max(content) FROM box",
        "SELECT array_agg(1 ORDER BY content) FROM box",
        "SELECT nullif(content, content) FROM box",
        "SELECT rank() OVER (PARTITION BY content) FROM box",
        "TABLE box UNION TABLE box",
        "TABLE box EXCEPT ALL TABLE box",
    ],
)
def test_a_comparison_without_an_order_is_refused_before_any_row_is_read(db: phantomdb.Database, query: str) -> None:
    db.sql("CREATE TABLE box (content opaque); TABLE box UNION ALL TABLE box")
    with pytest.raises(UndefinedFunction, match="could not identify"):
        db.sql(f"CREATE VIEW shown AS {query}")


@pytest.mark.slow
@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize("condition", ["v = '7.7'", "v IN ('7.7', '8.8')", "v > ?"])
def test_the_key_of_a_constant_is_not_made_for_each_row(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, condition: str, executor: str
) -> None:
    keyed: list[object] = []
    key = VersionType.key
    monkeypatch.setattr(VersionType, "key", lambda self, value: (keyed.append(value), key(self, value))[1])
    db.sql(f"INSERT INTO release SELECT n, 3 FROM generate_series(5, 100) n; SET phantomdb.executor = {executor}")
    assert first(db, f"SELECT id FROM release WHERE {condition}", *["7.7"] * condition.count("?")) == []
    assert len(keyed) < 120


def test_a_name_or_an_oid_cannot_be_taken_twice() -> None:
    for name, oid in (("inet", 9100), ("other", 869)):
        with pytest.raises(InvalidArgument, match="another type has"):
            register_type(type("Twice", (DataType,), {"name": name, "oid": oid}))
