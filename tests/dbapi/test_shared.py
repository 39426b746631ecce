"""phantomdb.dbapi and SQLAlchemy over a database in another process: the same as in this one."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import pytest
import sqlalchemy as sa
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, relationship

from phantomdb import dbapi
from tests.support.server.served import shared_database


@pytest.fixture
def url() -> Iterator[str]:
    with shared_database("CREATE TABLE item (id integer PRIMARY KEY, name text)") as url:
        yield url


def test_transactions_work_over_a_connection(url: str) -> None:
    one, two = dbapi.connect(url), dbapi.connect(url, autocommit=True)
    assert one.execute("INSERT INTO item VALUES (?, ?)", (1, "cup")).rowcount == 1
    assert one.in_transaction and two.execute("SELECT * FROM item").fetchall() == []
    one.commit()
    assert not one.in_transaction and two.execute("SELECT name FROM item").fetchone() == ("cup",)
    with pytest.raises(dbapi.IntegrityError) as violation:
        one.execute("INSERT INTO item VALUES (1, 'plate')")
    assert violation.value.sqlstate == "23505"
    one.rollback()
    one.executemany("INSERT INTO item VALUES (?, ?)", [(2, "a"), (3, "b")])
    one.rollback()
    cursor = two.cursor().execute("SELECT id, name FROM item")
    assert [column[0] for column in cursor.description or ()] == ["id", "name"] and cursor.fetchall() == [(1, "cup")]
    two.execute("DROP TABLE IF EXISTS nothing")
    assert two.notices == ['table "nothing" does not exist, skipping']
    one.close()
    one.close()
    assert one.closed and not two.closed
    with pytest.raises(dbapi.InterfaceError, match="closed"):
        one.execute("SELECT 1")


def test_each_statement_sees_what_is_committed(url: str) -> None:
    one, two = dbapi.connect(url, isolation="read committed"), dbapi.connect(url, autocommit=True)
    assert one.execute("SELECT count(*) FROM item").fetchone() == (0,)
    two.execute("INSERT INTO item VALUES (1, 'cup')")
    assert one.execute("SELECT count(*) FROM item").fetchone() == (1,)
    with pytest.raises(dbapi.NotSupportedError, match="phantomdb.connect"):
        _ = one.database


class Base(DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "author"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str]
    books: Mapped[list[Book]] = relationship(back_populates="author")


class Book(Base):
    __tablename__ = "book"
    id: Mapped[int] = mapped_column(primary_key=True)
    title: Mapped[str]
    author_id: Mapped[int] = mapped_column(sa.ForeignKey("author.id"))
    author: Mapped[Author] = relationship(back_populates="books")


def test_sqlalchemy_queries_and_reflects_over_a_connection(url: str) -> None:
    engine = sa.create_engine(url)
    Base.metadata.create_all(engine)
    Base.metadata.create_all(engine)  # finds that they are there
    with Session(engine) as session:
        session.add(Author(name="Ada", books=[Book(title="Notes"), Book(title="More")]))
        session.commit()
        assert session.scalars(sa.select(Book.title).join(Author).order_by(Book.title)).all() == ["More", "Notes"]
    inspector = sa.inspect(engine)
    assert set(inspector.get_table_names()) == {"author", "book", "item"}
    assert inspector.get_foreign_keys("book")[0]["referred_table"] == "author"
    assert [column["name"] for column in inspector.get_columns("book")] == ["id", "title", "author_id"]
    engine.dispose()


def test_sqlalchemy_works_in_asyncio_over_a_connection(url: str) -> None:
    async def program() -> Any:
        engine = create_async_engine(url)
        async with engine.begin() as connection:
            await connection.execute(sa.text("INSERT INTO item VALUES (1, 'cup')"))
        async with engine.connect() as connection:
            found = (await connection.execute(sa.text("SELECT name FROM item"))).scalars().all()
        await engine.dispose()
        return found

    assert asyncio.run(program()) == ["cup"]


@pytest.mark.slow
def test_the_shell_works_over_a_connection(url: str) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "phantomdb.cli", "shell", url, "--format", "csv"],
        capture_output=True,
        text=True,
        timeout=100,
        check=False,
        input="BEGIN;\nINSERT INTO item VALUES (1, 'cup');\nTABLE item;\nCOMMIT;\n\\d item\nSELECT nothing;",
    )
    assert done.stdout.splitlines()[:2] == ["id,name", "1,cup"] and "integer" in done.stdout
    assert done.returncode == 1 and "undefined_column" in done.stderr and "^" in done.stderr


def test_a_url_falls_back_to_its_second_server(url: str) -> None:
    """The first one is not there."""
    host = url.partition("//")[2].partition("/")[0]
    for given in (
        f"phantomdb:///main?host=127.0.0.1:1&host={host}&read=nearest",
        f"phantomdb://127.0.0.1:1/main?host={host}&isolation=read%20committed",
    ):
        engine = sa.create_engine(given)
        with engine.begin() as connection:
            assert connection.scalar(sa.text("SELECT count(*) FROM item")) == 0
        engine.dispose()


def test_a_transaction_goes_on_at_another_server(url: str) -> None:
    engine = sa.create_engine(url)
    with engine.begin() as connection:
        connection.execute(sa.text("INSERT INTO item VALUES (1, 'cup')"))
        remote: Any = connection.connection.dbapi_connection
        remote._remote._own.transport.socket.shutdown(2)
        connection.execute(sa.text("INSERT INTO item VALUES (2, 'bowl')"))
        remote._remote._own.transport.socket.shutdown(2)  # the commit meets it
    with engine.connect() as connection:
        assert connection.scalar(sa.text("SELECT count(*) FROM item")) == 2
    engine.dispose()
