"""phantomdb new: the scaffold of a project, with an App, its first migration and a test."""

from __future__ import annotations

import keyword
import re
import shlex
import sys
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated

import typer

MODULE = "MODULE"  # stands for the name of the project's module, in FILES
FILES = {
    "MODULE.py": '''\
"""Develop it with `phantomdb dev MODULE:app`, and test it with `pytest`."""

from typing import Annotated

from graphql import GraphQLError

import phantomdb
from phantomdb import Change, Context, Row

app = phantomdb.App(migrations="migrations/")


@app.mutation
def buy(context: Context, product_id: int) -> Annotated[Row, "purchase"] | None:
    """Takes one from the stock and records the purchase, in one transaction."""
    if not context.sql("UPDATE product SET stock = stock - 1 WHERE id = ? AND stock > 0", [product_id]).row_count:
        raise GraphQLError("This product is not in stock.", extensions={"code": "sold_out"})
    return context.row("INSERT INTO purchase (product_id) VALUES (?) RETURNING id", [product_id])


@app.on_change("purchase")
def confirm(context: Context, change: Change) -> None:
    """Runs after the commit, at least once: the place for a mail or a webhook."""
    if change.old is None and change.new is not None:
        context.sql("UPDATE purchase SET is_confirmed = true WHERE id = ?", [change.new["id"]])
''',
    "migrations/0001_tables.sql": """\
-- Once this file is released it must stay as it is: put each change into a new one, with the next number.
CREATE TABLE product (id serial PRIMARY KEY, name text NOT NULL, stock integer NOT NULL CHECK (stock >= 0));
CREATE TABLE purchase (
    id serial PRIMARY KEY,
    product_id integer NOT NULL REFERENCES product,
    is_confirmed boolean NOT NULL DEFAULT false
);
CREATE INDEX ON purchase (product_id);
""",
    "test_MODULE.py": '''\
import pytest

import phantomdb
from MODULE import app

BUY = "mutation { buy(productId: 1) { product { name stock } } }"


@pytest.fixture(scope="session")
def phantomdb_seed():
    """Each test gets a copy of this database as phantomdb_db."""
    with phantomdb.open(":memory:", app=app) as db:
        db.sql("INSERT INTO product (name, stock) VALUES ('tea', 1)")
        yield db


def test_the_last_one_is_sold_once_and_confirmed(phantomdb_db):
    assert phantomdb_db.graphql(BUY).data == {"buy": {"product": {"name": "tea", "stock": 0}}}
    assert phantomdb_db.graphql(BUY).errors[0]["extensions"]["code"] == "sold_out"
    app.wait_until_idle(phantomdb_db)
    assert phantomdb_db.sql("SELECT is_confirmed FROM purchase").fetchall() == [(True,)]
''',
    ".gitignore": "/data/\n__pycache__/\n",
}


def new(
    directory: Annotated[Path, typer.Argument(metavar="DIR", help="A new or empty folder.", file_okay=False)],
) -> None:
    """Write a small project: an App, its schema and a test."""
    from phantomdb.core.errors import FileAlreadyExists, InvalidArgument

    module = re.sub(r"[-. ]", "_", directory.resolve().name.lower())
    if not module.isidentifier() or keyword.iskeyword(module):
        raise InvalidArgument(f"the folder gives the module its name, and {module!r} is none; choose one like shop")
    if module in sys.modules or module == "conftest" or ((spec := find_spec(module)) is not None and spec.origin):
        raise InvalidArgument(f"the project would hide the module {module}; choose another name")
    if directory.exists() and any(path.name not in (".git", ".venv") for path in directory.iterdir()):
        raise FileAlreadyExists(f"{directory} is not empty; choose a new folder")
    for name, text in FILES.items():
        path = directory / name.replace(MODULE, module)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text.replace(MODULE, module), "utf-8")
    typer.echo(f"cd {shlex.quote(str(directory))}\npytest\nphantomdb dev {module}:app")
