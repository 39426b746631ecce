"""What a program holds is typed: mypy accepts its right uses, and finds each typo."""

from __future__ import annotations

import ast
import asyncio
import inspect
import re
import subprocess
import sys
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.options.arguments import OptionArguments
from phantomdb.files.arguments import DialectArguments
from phantomdb.query.loading.formats import Dialect

ROOT = Path(__file__).resolve().parent.parent
# A line that must be refused ends with the code of mypy's error.
PROGRAM = """
from typing import Any, assert_type

import phantomdb
from phantomdb.errors import ConnectionLost, DiskFull, DuplicateKey, EmbeddedOnly, UniqueViolation
from phantomdb.errors import UniqueViolaton  # attr-defined

db = phantomdb.open("shop", durability="none", retention_s=5)
phantomdb.open("shop", durabilty="none")  # call-arg
phantomdb.open("shop", durability="never")  # arg-type
db.colection("item")  # attr-defined
db.collection("item").fnd_one({})  # attr-defined
db["item"].update_one({}, {}, upsrt=True)  # call-arg
db["item"].find().limt(1)  # attr-defined
db["item"].insert_one({}).inserted  # attr-defined
db.transaction().collection("item").fnd_one({})  # attr-defined
db.session().collection("item").fnd_one({})  # attr-defined
db.sql("SELECT 1").fetch_all()  # attr-defined
db.graphql("{ a }").date  # attr-defined
db["item"].find({}, limt=1)  # call-arg
db["item"].find_one({}, projecton={})  # call-arg
db["item"].aggregate([], alowDiskUse=True)  # call-arg
db["item"].create_index("a", uniqe=True)  # call-arg
db["item"].find(filter={}, projection=["a"], limit=1, sort=[("a", 1)])
db["item"].create_index("a", unique=True, expireAfterSeconds=5)
stages, keys = [{"$set": {"a": 1}}, {"$unset": "b"}], [("a", 1), ("b", "text")]
db["item"].update_one({}, stages, hint=keys, collation={"locale": "en"}, comment=1)
db["item"].update_one({}, {}, collation="en")  # arg-type
db["item"].delete_one({}, session=db)  # arg-type
db.load("item", "item.csv", dates="dmy", header=False)
db.load("item", "item.csv", delimeter=";")  # call-arg
print(phantomdb.Databse)  # attr-defined
next(db.live("SELECT 1")).row  # attr-defined
next(db.watch()).change  # attr-defined
assert_type(db["item"].find_one({"_id": 1}), dict[str, Any] | None)
assert_type(db["item"].find({}).sort("a").limit(1).to_list(), list[dict[str, Any]])

shared = phantomdb.connect("shop")
shared.colection("item")  # attr-defined
shared.load("item", "item.csv", delimeter=";")  # call-arg
shared["item"].fnd_one({})  # attr-defined
shared.listen("jobs", timeout=1)  # call-arg
shared.kv.scan(revers=True)  # call-arg
shared.copy(durabilty="none")  # call-arg
next(shared.changes(consumer="mailer")).ack().fetch_all()  # attr-defined
next(shared.changes()).ack()  # attr-defined
db.session().kv.scan(revers=True)  # call-arg
shared.sql("SELECT 1").fetch_all()  # attr-defined
assert_type(shared["item"].delete_one({}, session=shared.transaction()).deleted_count, int)


def work(txn: phantomdb.AnyTransaction) -> phantomdb.Result:
    return txn.sql("SELECT 1")


def use(either: phantomdb.AnyDatabase) -> phantomdb.Collection:
    assert_type(either.run(work), phantomdb.Result)
    with either.transaction() as txn:
        work(txn)
    return either["item"]


def as_user(session: phantomdb.AnySession) -> None:
    session.run(work).fetch_all()  # attr-defined
    next(session.subscribe("subscription { a }")).raise_for_errors().date  # attr-defined
    session.lisen("jobs")  # union-attr
    assert_type(session.run(lambda txn: txn.kv.get(b"a")), bytes | None)
    for batch in session.changes(["item"], consumer="mailer"):
        session.run(batch.ack)


use(db)
use(shared)
use(phantomdb.connect("shop", attach=True, database="trial"))
as_user(db)
as_user(db.session("shop", role="member"))
as_user(shared.session("shop", role="member"))


async def awaited() -> None:
    async with phantomdb.aio.connect("shop") as db:
        await db.collection("item").find_one({})
        async with db.collection("item").find({}).sort("a").limit(1) as cursor:
            cursor.limt(1)  # attr-defined
            cursor.limit("1")  # arg-type
        db.colection("item")  # attr-defined
        db.collection("item").fnd_one({})  # attr-defined
        (await db.sql("SELECT 1")).fetch_all()  # attr-defined
        await db["item"].update_one({}, {}, upsrt=True)  # call-arg
        (await db["item"].insert_one({})).inserted  # attr-defined
        db["item"].find({}, limt=1)  # call-arg
        db.live("SELECT 1", parameter=[])  # call-arg
        assert_type(await (await anext(db.changes(consumer="mailer"))).ack(), phantomdb.Result)
        assert_type(await db.kv.get(b"a"), bytes | None)
        assert_type(await db["item"].aggregate([], allowDiskUse=True), list[dict[str, Any]])
        await db.load("item", "item.csv", delimeter=";")  # call-arg
"""


@pytest.mark.slow  # without its cache, mypy reads the whole package
@pytest.mark.heavy
def test_mypy_finds_the_typos_and_nothing_else(tmp_path: Path) -> None:
    program = tmp_path / "program.py"
    program.write_text(PROGRAM, "utf-8")
    done = subprocess.run(
        [sys.executable, "-m", "mypy", program], cwd=ROOT, capture_output=True, text=True, check=False
    )
    refused = re.findall(r"program\.py:(\d+): error: .*\[([a-z-]+)\]$", done.stdout, re.MULTILINE)
    marked = [
        (str(number), line.partition("  # ")[2])
        for number, line in enumerate(PROGRAM.splitlines(), 1)
        if "  # " in line
    ]
    assert list(dict.fromkeys(refused)) == marked, done.stdout + done.stderr


def annotations(cls: type) -> dict[str, str]:
    (definition,) = ast.parse(inspect.getsource(cls)).body
    return {
        ast.unparse(line.target): ast.unparse(line.annotation)
        for line in definition.body
        if isinstance(line, ast.AnnAssign)
    }


def test_each_option_is_a_typed_argument_of_open() -> None:
    given = annotations(Options) | {"temporary_folder": "str | os.PathLike[str] | None"}  # kept as a str
    assert "durability" in given and annotations(OptionArguments) == given


def test_each_option_of_a_file_is_a_typed_argument_of_load() -> None:
    assert "dates" in annotations(Dialect) and annotations(DialectArguments) == annotations(Dialect)


def test_the_types_of_the_package_are_those_of_its_values() -> None:
    assert all(hasattr(phantomdb, name) for name in (*phantomdb.__all__, "plugin"))
    with phantomdb.open(":memory:") as db, db.transaction() as txn:
        assert isinstance(db, phantomdb.AnyDatabase) and isinstance(txn, phantomdb.AnyTransaction)
        assert isinstance(txn.sql("SELECT 1"), phantomdb.Result) and isinstance(db["a"], phantomdb.Collection)
        assert isinstance(db, phantomdb.AnySession) and not isinstance(db, phantomdb.AnyTransaction)
        with db.session() as session:
            assert isinstance(session, phantomdb.AnySession) and not isinstance(session, phantomdb.AnyDatabase)


def test_open_takes_a_path_as_a_folder_and_suggests_an_option(tmp_path: Path) -> None:
    with phantomdb.open(":memory:", temporary_folder=tmp_path) as db:
        assert db.options.temporary_folder == str(tmp_path)
    with pytest.raises(TypeError, match=r"open\(\) .* 'durabilty'; did you mean 'durability'"):
        phantomdb.open(":memory:", durabilty="none")


def test_responses_and_changes_print_their_data_alone() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (id int PRIMARY KEY)")
        with db.changes(["t"]) as changes:
            db.sql("INSERT INTO t VALUES (1)")
            assert "RowChange(table=<t>, key=(1,), old=None, new=" in repr(next(changes))
        assert repr(db.graphql("{t{id}}")) == '<phantomdb GraphQL response {"data":{"t":[{"id":1}]}}>'


def test_an_awaited_cursor_is_closed_by_its_block(tmp_path: Path) -> None:
    async def read() -> list[object]:
        async with phantomdb.aio.connect(tmp_path / "db") as db:
            await db["c"].insert_many([{"_id": 1}, {"_id": 2}])
            async with db["c"].find() as cursor:
                first = await cursor.next()
            return [first, *await cursor.to_list()]

    assert asyncio.run(read()) == [{"_id": 1}]


@pytest.mark.slow
def test_the_package_runs_as_the_command() -> None:
    done = subprocess.run([sys.executable, "-m", "phantomdb", "version"], capture_output=True, text=True, check=True)
    assert phantomdb.__version__ in done.stdout
