"""phantomdb types: the classes fit the values, names stay text, and --check notices what has changed."""

from __future__ import annotations

import ast
import runpy
import typing
from dataclasses import astuple, fields
from pathlib import Path
from typing import Any

import pytest
from pydantic import ConfigDict, TypeAdapter

import phantomdb
from phantomdb.app.row_classes import module_text
from phantomdb.cli import main
from phantomdb.query.types import registry
from tests.support.graphql import data_of
from tests.support.type_samples import SAMPLES, SETUP, STORED_AS_OID

NAMES = [
    *("from", "from_", "None", "self", "mro", "2nd", "unit price", "unit_price", "__table__", "__init__", "_", "?"),
    *("int", "str", "date", "dataclass", "TableRow", "Decimal", "Literal", "ціна", "ﬁle", "file", "a.b", "it's"),
    *('"""\nraise SystemExit\n"""', "back\\", "\u202egnp", "{x}", "'\"", "😀"),
]


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def classes_of(db: phantomdb.Database, *schemas: str) -> dict[str, Any]:
    Path("rows.py").write_text(module_text(db, schemas or ["public"]), "utf-8")
    found = runpy.run_path("rows.py")
    return {name: one for name, one in found.items() if hasattr(one, "__table__")}


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


@pytest.mark.slow
def test_the_values_of_each_type_fit_their_annotation() -> None:
    extensions = sorted({definition.extension for definition in registry.all_types()} - {""})
    samples = SAMPLES | {name: ["0"] for name in STORED_AS_OID} | {"int4[][]": ["{{1},{2}}"], "json[]": ['{"[1]"}']}
    with phantomdb.open(":memory:") as db:
        db.sql("".join(f'CREATE EXTENSION "{name}";' for name in extensions) + SETUP)
        db.sql(f"CREATE TABLE every ({', '.join(f'c{n} {type_} NOT NULL' for n, type_ in enumerate(samples))})")
        texts = [last if isinstance(last := values[-1], str) else last[0] for values in samples.values()]
        db.sql(f"""INSERT INTO every VALUES ({", ".join(f"$x${text}$x$" for text in texts)})""")
        every = classes_of(db)["Every"]
        [row] = db.sql("SELECT * FROM every").into(every)
        db.sql("CREATE DOMAIN feeling AS mood; CREATE DOMAIN feelings AS feeling[]; CREATE TABLE day (felt feelings)")
        with phantomdb.connect(phantomdb.url(db, "phantomdb")) as remote:
            text = module_text(remote, ["public"])
        assert text == module_text(db, ["public"])
    assert 'Mood = Literal["sad", "ok", "happy"]' in text and "felt: list[Mood] | None" in text
    for field, type_ in zip(fields(every), samples, strict=True):
        value, class_ = getattr(row, field.name), typing.get_origin(field.type) or field.type
        assert (field.type is Any) == (type_ in ("json", "jsonb"))
        if class_ in (phantomdb.Range, phantomdb.Multirange):
            last = value if class_ is phantomdb.Range else value[-1]
            assert (type(value), type(last.lower)) == (class_, *typing.get_args(field.type)), type_
        elif class_ in (list, dict, typing.Literal, Any):
            TypeAdapter(field.type, config=ConfigDict(strict=True)).validate_python(value)
        else:
            assert type(value) is class_, type_


@pytest.mark.slow
def test_names_stay_text() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"CREATE TYPE {quoted(NAMES[-1] * 2)} AS ENUM ({', '.join(f'$x${name}$x$' for name in NAMES)})")
        others = ", ".join(f"{quoted(name)} integer DEFAULT {n}" for n, name in enumerate(NAMES))
        db.sql(f"CREATE TABLE wide ({others}, a date, b numeric, c text, d {quoted(NAMES[-1] * 2)} NOT NULL)")
        db.sql("INSERT INTO wide (d) VALUES (?)", [NAMES[-2]])
        for name in NAMES:
            db.sql(f"CREATE TABLE {quoted(name)} ({quoted(name)} integer PRIMARY KEY)")
        classes = classes_of(db)
        wide = classes.pop("Wide")
        [row] = db.sql("SELECT * FROM wide").into(wide)
        assert astuple(row) == (*range(len(NAMES)), None, None, None, NAMES[-2])
        assert (row.from_, row.unit_price, row.file, row.ціна) == tuple(
            map(NAMES.index, ("from_", "unit_price", "file", "ціна"))
        )
        hints = [field.type for field in fields(wide)]
        assert hints[: len(NAMES)] == [int | None] * len(NAMES)
        assert typing.get_args(hints[-1]) == tuple(NAMES)
        assert sorted(one.__table__.removeprefix("public.") for one in classes.values()) == sorted(NAMES)
    statements = {
        type(node) for node in ast.walk(ast.parse(Path("rows.py").read_bytes())) if isinstance(node, ast.stmt)
    }
    assert statements == {ast.Expr, ast.ImportFrom, ast.Assign, ast.AnnAssign, ast.ClassDef}


def test_which_relations_get_a_class_and_each_finds_its_type_in_graphql() -> None:
    app = phantomdb.App()
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE SCHEMA billing; CREATE SCHEMA other; CREATE TABLE other.left_out (id int);
            CREATE TABLE billing.invoice (id int PRIMARY KEY, gone int); ALTER TABLE billing.invoice DROP gone;
            CREATE TABLE "billing.invoice" ("the key" int PRIMARY KEY);
            CREATE TABLE reading (day date NOT NULL) PARTITION BY RANGE (day);
            CREATE TABLE reading_other PARTITION OF reading DEFAULT; CREATE COLLECTION people;
            CREATE VIEW seen AS SELECT id FROM billing.invoice;
            CREATE MATERIALIZED VIEW kept AS SELECT id AS "Id" FROM billing.invoice WITH NO DATA;
            INSERT INTO billing.invoice VALUES (1); INSERT INTO "billing.invoice" VALUES (2)""")
        classes = classes_of(db, "public", "billing")
        assert {name: one.__annotations__ for name, one in classes.items() if name != "Reading"} == {
            "BillingInvoice": {"the_key": int},
            "BillingInvoice2": {"id": int},
            "Kept": {"Id": int | None},
            "Seen": {"id": int | None},
        }
        assert "Reading" in classes

        dotted, billed = classes["BillingInvoice"], classes["BillingInvoice2"]

        def both() -> list[object]:
            return [billed(1), dotted(2)]

        both.__annotations__ = {"return": list[dotted | billed]}
        app.query(both)
        app.start(db)
        assert len({row["__typename"] for row in data_of(db, "{ both { __typename } }")["both"]}) == 2


class Command:
    def __init__(self, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
        self._capsys, self._monkeypatch = capsys, monkeypatch

    def __call__(self, *arguments: str) -> tuple[object, str]:
        self._monkeypatch.setattr("sys.argv", ["phantomdb", "types", *arguments])
        with pytest.raises(SystemExit) as ended:
            main()
        return ended.value.code or 0, "".join(self._capsys.readouterr())


@pytest.mark.slow
def test_the_command_writes_and_checks(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    types, rows, source = Command(capsys, monkeypatch), Path("rows.py"), ("--migrations", "steps")
    Path("steps").mkdir()
    Path("steps/1.sql").write_text("CREATE TABLE item (id int PRIMARY KEY, day date)")
    assert types(*source, "--check")[0] == 1 and not rows.exists()
    assert types(*source) == (0, "wrote rows.py\n")
    phantomdb.open("data", app=phantomdb.App(migrations=Path("steps").absolute())).close()
    formatted = rows.read_text().replace('"item"', "'item'  # a note").replace("\n", "\r\n")
    rows.write_bytes(formatted.encode())
    assert types("data", "--check") == types(*source) == (0, "rows.py is up to date.\n")
    Path("steps/2.sql").write_text("ALTER TABLE item ALTER day SET NOT NULL")
    status, text = types(*source, "--check")
    assert status == 1 and "-    day: date | None\n+    day: date\n" in text
    assert rows.read_bytes() == formatted.encode()
    rows.write_text(f"<<<<<<< ours\n{rows.read_text()}")
    assert types(*source) == (0, "wrote rows.py\n")


@pytest.mark.slow
def test_the_command_refuses_what_would_mislead(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    types = Command(capsys, monkeypatch)
    phantomdb.open("data").close()
    Path("empty").mkdir()
    Path("mine.py").write_text("mine = 1\n")
    for arguments, message in {
        (): "name one source",
        ("data", "--migrations", "empty"): "name one source",
        ("typo",): "typo",
        ("--migrations", "typo"): "cannot be read",
        ("--migrations", "empty"): "has no migrations",
        ("data", "--schema", "typo"): "no schema 'typo'",
        ("data", "--output", "mine.py"): "was not written by this command",
        ("data", "--output", "typo/rows.py"): "typo/rows.py",
    }.items():
        status, text = types(*arguments)
        assert status != 0 and message in text and "Traceback" not in text, arguments
    assert sorted(path.name for path in Path().iterdir()) == ["data", "empty", "mine.py"]
    assert Path("mine.py").read_text() == "mine = 1\n"
