"""phantomdb.errors has every error that a program can meet."""

from __future__ import annotations

import ast
import copy
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest
from graphql import GraphQLError

import phantomdb
from phantomdb import errors

PACKAGE = Path(phantomdb.__file__).parent
# Their errors reach a client as a status, a number or a SQLSTATE, or are printed; or nodes tell them to each other.
NOT_RAISED_IN_PROGRAMS = ("cli/", "cluster/", "frontends/document/wire/", "frontends/postgres/", "server/")
CAUGHT_INSIDE = {"UnknownScale", "LockAwaited", "NotPlain", "NotRun", "OutOfBounds", "Outgrown", "StorageFailed"}


def module_name(path: Path) -> str:
    """Without `__init__`: under that name a package would be imported again, and define its errors a second time."""
    return ".".join(("phantomdb", *path.with_suffix("").parts)).removesuffix(".__init__")


def defined_errors() -> list[type[errors.PhantomError]]:
    """All classes of the package that derive from PhantomError, found by the names of their bases."""
    paths = {
        path for folder in ("", "core", "query", "frontends", "cluster") for path in (PACKAGE / folder).rglob("*.py")
    }
    classes = [
        (path.relative_to(PACKAGE), node.name, {ast.unparse(base).split(".")[-1] for base in node.bases})
        for path in paths
        if not path.relative_to(PACKAGE).as_posix().startswith(NOT_RAISED_IN_PROGRAMS)
        for node in ast.parse(path.read_text("utf-8")).body
        if isinstance(node, ast.ClassDef)
    ]
    names = {"PhantomError"}
    while more := {name for _, name, bases in classes if bases & names} - names:
        names |= more
    candidates = [
        getattr(import_module(module_name(path)), name) for path, name, _ in classes if name in names - CAUGHT_INSIDE
    ]
    return [candidate for candidate in candidates if issubclass(candidate, errors.PhantomError)]


@pytest.mark.slow
@pytest.mark.heavy
def test_each_error_is_caught_by_its_name() -> None:
    defined = defined_errors()
    missing = [
        error
        for error in defined
        if error.__name__ not in dir(errors) or not issubclass(error, getattr(errors, error.__name__))
    ]
    assert len(defined) > 150 and not missing, missing


def test_errors_of_each_language_are_caught() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE item (id integer PRIMARY KEY); INSERT INTO item VALUES (1)")
        with pytest.raises(errors.UniqueViolation):
            db.sql("INSERT INTO item VALUES (1)")
        with pytest.raises(errors.DuplicateKey):
            db.collection("item").insert_one({"_id": 1})
    with pytest.raises(errors.DatabaseClosed):
        db.sql("SELECT 1")


@pytest.mark.parametrize("name", ["UniqueViolaton", "ParamSpec", "_pymongo"])
def test_misspelled_and_internal_names_are_no_attributes_of_errors(name: str) -> None:
    assert not hasattr(errors, name)


def test_errors_of_sql_and_connections_load_neither_pymongo_nor_the_client() -> None:
    program = "import sys; from phantomdb.errors import ConnectionLost, UniqueViolation; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout.split()
    assert "phantomdb.errors" in loaded and not {"pymongo", "phantomdb.client"} & set(loaded)


def example_of(kind: type[errors.PhantomError]) -> errors.PhantomError:
    if kind is errors.ExpressionError:
        return kind(40324, "what happened")
    if kind is errors.RequestError:
        return kind([GraphQLError("what happened")], "BAD_USER_INPUT")
    if issubclass(kind, errors.QueryError):
        return kind("what happened", position=3, table="item")
    if kind.__init__ is errors.PhantomError.__init__:
        return kind("what happened", path="a.log", offset=5, errno=2)
    return kind("what happened")


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("copied", [copy.copy, copy.deepcopy])  # by __reduce__, as between processes
def test_a_copy_of_each_error_has_its_message_and_attributes(copied) -> None:
    for kind in defined_errors():
        error = example_of(kind)
        error.add_note("a note")
        one, other = (
            (type(each), str(each), each.args, each.code, each.errno, vars(each)) for each in (error, copied(error))
        )
        assert one == other


@pytest.mark.slow
@pytest.mark.heavy
def test_a_star_imports_each_error_and_nothing_else() -> None:
    names: dict[str, object] = {}
    exec("from phantomdb.errors import *", names)
    del names["__builtins__"]
    assert {error.__name__ for error in defined_errors()} <= set(names)
    others = {name for name, value in names.items() if not (isinstance(value, type) and issubclass(value, Exception))}
    assert not others


def test_errors_of_pymongo_can_be_caught_through_the_errors_module() -> None:
    with phantomdb.open(":memory:") as db:
        for kind, call in [
            (errors.InvalidName, lambda: db["a$b"]),
            (errors.InvalidDocument, lambda: db["c"].insert_one({"a": object()})),
            (errors.BulkWriteError, lambda: db["c"].insert_many([{"_id": 1}, {"_id": 1}])),
            (errors.InvalidOperation, lambda: db["c"].bulk_write([])),
        ]:
            with pytest.raises(kind):
                call()


def test_a_failed_export_names_the_file_that_was_asked_for(tmp_path: Path) -> None:
    target = str(tmp_path / "none" / "x.csv")
    with phantomdb.open(":memory:") as db, pytest.raises(errors.FileMissing) as raised:
        db.sql(f"COPY (SELECT 1) TO '{target}'")
    assert raised.value.path == target


def test_load_advises_its_own_argument_and_no_flag(tmp_path: Path) -> None:
    (file := tmp_path / "t.csv").write_text("a,b\n1,2\n", "utf-8")
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (id int)")
        for columns in (None, ["id"]):
            with pytest.raises(errors.UndefinedColumn, match=" columns= "):
                db.load("t", file, columns)
