"""phantomdb.url(): a folder, or an open database, for the drivers of PostgreSQL and MongoDB."""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

import asyncpg
import psycopg
import pymongo
import pytest
import sqlalchemy

import phantomdb
from phantomdb.client.errors import Unauthorized
from phantomdb.client.folder import is_served
from phantomdb.core.errors import DatabaseClosed, DatabaseLocked, InvalidArgument
from phantomdb.protocol.answers import Failure
from phantomdb.protocol.errors import error_of
from phantomdb.protocol.link import Link
from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server.listening import listen
from phantomdb.server.node.loop import NodeServer
from tests.support.server.served import serving
from tests.support.waiting import PATIENCE_S, until


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """On a path that is too long for a socket, and that a URL would have to quote."""
    top = tmp_path_factory.mktemp("url")
    folder = top / ("a b%?" * 25)
    with psycopg.connect(phantomdb.url(folder)) as connection:
        connection.execute("CREATE TABLE item (id integer PRIMARY KEY); INSERT INTO item VALUES (7)")
    yield folder
    shutil.rmtree(folder, ignore_errors=True)  # which ends its server


def answer(url: str, query: str = "SELECT id FROM item") -> object:
    with psycopg.connect(url) as connection:
        return connection.execute(query).fetchone()[0]


@pytest.mark.slow
def test_the_drivers_of_postgresql_take_it(folder: Path) -> None:
    async def by_asyncpg() -> object:
        async with asyncpg.create_pool(phantomdb.url(folder), min_size=3) as pool:
            return await pool.fetchval("SELECT id FROM item")

    assert asyncio.run(by_asyncpg()) == 7
    for driver in ("psycopg", "psycopg2"):
        engine = sqlalchemy.create_engine(phantomdb.url(folder, f"postgresql+{driver}"))
        with engine.connect() as connection:
            assert connection.scalar(sqlalchemy.text("SELECT id FROM item")) == 7
        engine.dispose()


def test_the_drivers_of_mongodb_and_connect_see_the_same_data(folder: Path) -> None:
    with pymongo.MongoClient(phantomdb.url(folder, "mongodb")) as client, phantomdb.connect(folder) as db:
        client.get_default_database().person.insert_one({"_id": 1})
        assert db["person"].find_one() == {"_id": 1}


def test_a_name_picks_another_database(folder: Path) -> None:
    with psycopg.connect(phantomdb.url(folder), autocommit=True) as connection:
        connection.execute('CREATE DATABASE "a/b c"')
    assert answer(phantomdb.url(folder, name="a/b c"), "SELECT current_database()") == "a/b c"


def test_asking_again_gives_the_same_url_and_keeps_no_more_files(folder: Path) -> None:
    first, count = phantomdb.url(folder), len(os.listdir("/dev/fd"))
    assert {phantomdb.url(folder) for _ in range(10)} == {first}
    assert len(os.listdir("/dev/fd")) <= count


@pytest.mark.parametrize("password", ["", "wrong", "ü"])
def test_nobody_gets_in_without_the_password(folder: Path, password: str) -> None:
    port = urlsplit(phantomdb.url(folder)).port
    with pytest.raises(psycopg.OperationalError, match="password"):
        psycopg.connect(phantomdb.url(folder), password=password)
    login = {"username": "local", "password": password, "authMechanism": "PLAIN"} if password else {}
    with (
        pymongo.MongoClient("127.0.0.1", port, **login) as client,
        pytest.raises(pymongo.errors.OperationFailure, match="password is wrong"),
    ):
        client.main.item.find_one()
    with pytest.raises(Unauthorized, match="password is wrong"):
        phantomdb.connect(f"phantomdb://127.0.0.1:{port}", key=password)
    link = Link(("127.0.0.1", port))
    for call in (["private_port"], ["sql", "SELECT 1"], ["copy_database"]):  # without hello
        link.send([0, *call])
        assert isinstance(error_of(Failure.of(link.answer(0)).error), Unauthorized)
    link.close()


def test_a_node_port_does_not_tell_the_password() -> None:
    with phantomdb.open(":memory:") as db, listen("127.0.0.1", 0) as listener:
        server = NodeServer(db, [listener])
        db.at_close(server.close)
        server.start()
        link = Link(listener.getsockname())
        link.send([0, "private_port"])
        assert isinstance(error_of(Failure.of(link.answer(0)).error), Unauthorized)
        link.close()
        db.close()


HOLDER = """
import os, sys, phantomdb
print(phantomdb.url(sys.argv[1]), flush=True)
if sys.argv[2] == "forks" and os.fork():
    sys.exit()
sys.stdin.read()
"""


def holder(folder: Path, how: str) -> subprocess.Popen[str]:
    command = [sys.executable, "-c", HOLDER, str(folder), how]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


@pytest.mark.slow
@pytest.mark.parametrize("how", ["ends", "is killed", "forks"])
def test_the_server_stays_as_long_as_the_program_or_its_forked_child(tmp_path: Path, how: str) -> None:
    with holder(tmp_path, how) as program:
        url = program.stdout.readline().strip()
        if how == "forks":
            assert program.wait(PATIENCE_S) == 0
        for _ in range(2):
            assert answer(url, "SELECT 1") == 1
            phantomdb.connect(tmp_path).close()  # returns when a server without other clients has ended
        if how == "is killed":
            program.kill()
    if how != "ends":  # a program that ends has waited for it
        until(lambda: not is_served(str(tmp_path)))
    phantomdb.open(tmp_path).close()


def test_after_its_server_was_killed_a_folder_gets_a_new_url(folder: Path) -> None:
    before = phantomdb.url(folder)
    os.kill(int((folder / "LOCK").read_text()), signal.SIGKILL)
    until(lambda: not is_served(str(folder)))
    assert phantomdb.url(folder) != before
    assert answer(phantomdb.url(folder)) == 7


@pytest.mark.slow
def test_the_owner_needs_no_key_of_a_running_server(tmp_path: Path) -> None:
    phantomdb.open(tmp_path).close()
    keys.add(tmp_path, "shop", Role.READER)
    with serving(tmp_path):
        until(lambda: is_served(str(tmp_path)))
        assert answer(phantomdb.url(tmp_path), "SELECT current_user") == "local"


def test_an_open_database_is_served_until_it_is_closed() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE item AS SELECT 3 AS id")
        url = phantomdb.url(db)
        assert (answer(url), phantomdb.url(db)) == (3, url)
        left_open = psycopg.connect(url)
        left_open.execute("DELETE FROM item")
    left_open.close()
    with pytest.raises(psycopg.OperationalError, match="refused"):
        answer(url)
    with pytest.raises(DatabaseClosed):
        phantomdb.url(db)


def test_mistakes_are_named(tmp_path: Path) -> None:
    for target in (":memory:", "", "~/data", "localhost:5432", "postgresql://localhost/main"):
        with pytest.raises(InvalidArgument, match="folder"):
            phantomdb.url(target)
    with pytest.raises(InvalidArgument, match="scheme must be"):
        phantomdb.url(tmp_path, "mysql")
    with pytest.raises(TypeError, match="takes a folder"):
        phantomdb.url(None)
    with phantomdb.open(tmp_path), pytest.raises(DatabaseLocked, match=r"phantomdb.url\(db\)"):
        phantomdb.url(tmp_path)


def test_only_the_admin_copies_a_served_database() -> None:
    with (
        phantomdb.open(":memory:") as db,
        phantomdb.connect(phantomdb.url(db, "phantomdb")) as client,
        client.session(role="writer") as writer,
        pytest.raises(phantomdb.errors.InsufficientPrivilege),
    ):
        writer.copy()


def test_what_takes_an_open_database_keeps_its_name() -> None:
    with phantomdb.open(":memory:", database="shop") as db:
        db.session("main").sql("CREATE DATABASE shop")
        with closing(phantomdb.dbapi.connect(db)) as connection, psycopg.connect(phantomdb.url(db)) as driver:
            for one in (connection, driver):
                assert one.execute("SELECT current_database()").fetchone() == ("shop",)
        with pytest.raises(phantomdb.errors.InvalidArgument, match="/databases/shop"):
            phantomdb.server.application(db)
