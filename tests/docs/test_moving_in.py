"""The commands of the pages on moving in print what is shown, with real databases of the other systems as sources."""

from __future__ import annotations

import datetime
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pymongo
import pytest

from tests.support.documents.programs import mongodb
from tests.support.installing import program
from tests.support.pages import Terminal, blocks, commands, is_as_shown
from tests.support.paths import ROOT
from tests.support.postgresql.server import PostgresServer, needed_programs
from tests.support.server.served import serving

pytestmark = pytest.mark.long

POSTGRESQL = r"""
CREATE ROLE app LOGIN PASSWORD 'old';
CREATE TYPE state AS ENUM ('open', 'paid');
CREATE TABLE customer (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text UNIQUE, facts jsonb, tags text[]);
CREATE TABLE orders (id serial PRIMARY KEY, customer bigint REFERENCES customer, state state, total numeric(8, 2),
                     weight float8, at timestamptz, token uuid, photo bytea);
CREATE VIEW spent AS SELECT customer, sum(total) FROM orders GROUP BY 1;
INSERT INTO customer (name, facts, tags)
    SELECT 'Zoë ' || n, jsonb_build_object('size', n, 'a', 1.50), ARRAY['a b', NULL] FROM generate_series(1, 20) n;
INSERT INTO orders (customer, state, total, weight, at, token, photo)
    SELECT 1 + n % 20, 'paid', n / 4.0, n / 7.0, '2024-03-01'::timestamptz + n * interval '1 hour', md5(n::text)::uuid,
           '\x00ff'
    FROM generate_series(1, 500) n;
ALTER TABLE customer OWNER TO app;
CREATE TABLE branch (name text, area polygon);
CREATE RULE keep AS ON DELETE TO orders DO INSTEAD NOTHING
"""
SQLITE = """
CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE);
CREATE TABLE orders (id INTEGER PRIMARY KEY, customer INTEGER REFERENCES customer, total REAL, quantity INTEGER);
CREATE VIEW spent AS SELECT customer, sum(total) FROM orders GROUP BY 1;
INSERT INTO customer VALUES (1, 'Ada'), (2, 'Bob');
INSERT INTO orders VALUES (1, 1, 2.5, 1), (2, 2, 4, 'many');
"""


def page_on(source: str) -> str:
    return (ROOT / "docs" / "start" / f"from-{source}.md").read_text("utf-8")


def follow(text: str, terminal: Terminal) -> None:
    """Saves the files and runs the commands. Blocks of `sh` name the reader's own servers, and are passed over."""
    assert "```console" in text
    for language, block in blocks(text):
        if language == "console":
            for command, shown in commands(block):
                printed = terminal.run(command)
                assert is_as_shown(printed, shown), f"$ {command}\n{printed}"
        elif language != "sh":
            terminal.save(block)


@pytest.fixture
def terminal(tmp_path: Path) -> Iterator[Terminal]:
    with closing(Terminal(tmp_path)) as opened:
        opened.run("export LC_ALL=C.UTF-8")
        yield opened


def test_moving_in_from_postgresql(terminal: Terminal, request: pytest.FixtureRequest) -> None:
    programs = needed_programs()
    server = PostgresServer(programs, superuser="postgres")
    request.addfinalizer(server.stop)
    terminal.run(f"PATH=$PATH:{programs} OLD='postgresql://postgres@/postgres?host={server.folder}'")
    trial, _, rest = page_on("postgresql").partition("## 2.")
    with server.connect() as old:
        old.execute(POSTGRESQL)
        follow(trial, terminal)
        old.execute("DROP RULE keep ON orders; DROP TABLE branch")
        follow(rest, terminal)
        old.execute("UPDATE orders SET total = 0 WHERE id = 7")
    assert "orders|500" in terminal.run('psql -qAt "$OLD" -f checksums.sql | sort | diff - new.txt')


@pytest.mark.needs("sqlite3")
def test_moving_in_from_sqlite(terminal: Terminal) -> None:
    with closing(sqlite3.connect(terminal.folder / "old.db")) as old:
        old.executescript(SQLITE)
    follow(page_on("sqlite"), terminal)


def test_moving_in_from_mongodb(terminal: Terminal, tmp_path_factory: pytest.TempPathFactory) -> None:
    tools = Path(program("mongodump", "mongo-tools")).parent
    with (
        mongodb(tmp_path_factory.mktemp("mongodb")) as url,
        pymongo.MongoClient(url) as old,
        serving(terminal.folder / "data", "--node-port", "0") as (server, _),
    ):
        new = server.stdout.readline().split()[-1].replace("phantomdb:", "mongodb:")
        terminal.run(f"PATH=$PATH:{tools} OLD={url} NEW={new}")
        old.shop.item.insert_many({"code": n, "at": datetime.datetime(2024, 1, 1), "tags": ["a"]} for n in range(100))
        old.shop.item.create_index("code", unique=True)
        old.shop.branch.insert_one({"name": "Ulm"})
        old.shop.create_collection("cheap", viewOn="item", pipeline=[{"$match": {"code": {"$lt": 3}}}])
        follow(page_on("mongodb"), terminal)
        old.shop.branch.update_one({}, {"$set": {"name": "Bonn"}})
        old.shop.branch.create_index("name")
        printed = terminal.run('python compare.py "$OLD" "$NEW"')
    assert printed.startswith("branch 1 documents, 1 differ\nbranch lacks the index name_1\n")
