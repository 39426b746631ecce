"""SQLAlchemy's asyncio extension: engines and sessions whose statements leave the event loop free."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa
from sqlalchemy.dialects import registry
from sqlalchemy.ext.asyncio import AsyncEngine, AsyncSession, async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, relationship, selectinload

from phantomdb import dbapi

registry.register("phantomdb", "phantomdb.sqlalchemy", "PhantomDialect")  # the entry point needs an installation

SLOW = "SELECT count(*) FROM generate_series(1, 100000) a, generate_series(1, 1000000) b"


class Base(DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "author"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(unique=True)
    books: Mapped[list[Book]] = relationship()


class Book(Base):
    __tablename__ = "book"
    id: Mapped[int] = mapped_column(primary_key=True)
    title: Mapped[str]
    author_id: Mapped[int] = mapped_column(sa.ForeignKey("author.id"))


@asynccontextmanager
async def opened(url: str = "phantomdb:///:memory:", **options: Any) -> AsyncIterator[AsyncEngine]:
    engine = create_async_engine(url, **options)
    try:
        async with engine.begin() as connection:
            await connection.run_sync(Base.metadata.create_all)
        yield engine
    finally:
        await engine.dispose()


def with_engine(work: Callable[[AsyncEngine], Awaitable[None]]) -> None:
    async def run() -> None:
        async with opened() as engine:
            await work(engine)

    asyncio.run(run())


def test_a_file_is_shared_with_other_engines_of_the_program(tmp_path: Path) -> None:
    url = f"phantomdb:///{tmp_path}?durability=none"

    async def run() -> None:
        async with opened(url) as engine, engine.begin() as connection:
            await connection.execute(sa.insert(Author), [{"name": "Ann"}, {"name": "Bob"}])

    asyncio.run(run())
    engine = sa.create_engine(url)
    with engine.connect() as connection:
        assert connection.scalars(sa.select(Author.name).order_by(Author.name)).all() == ["Ann", "Bob"]
    engine.dispose()


def test_many_sessions_run_side_by_side() -> None:
    """A session for each request, many at a time."""

    async def work(engine: AsyncEngine) -> None:
        sessions = async_sessionmaker(engine, expire_on_commit=False)

        async def request(number: int) -> list[str]:
            async with sessions() as session, session.begin():
                session.add(Author(name=f"author {number}", books=[Book(title=f"{number}.{n}") for n in range(3)]))
            async with sessions() as session:
                query = sa.select(Author).where(Author.name == f"author {number}").options(selectinload(Author.books))
                author = (await session.scalars(query)).one()
                return sorted(book.title for book in author.books)

        for number, titles in enumerate(await asyncio.gather(*map(request, range(8)))):
            assert titles == [f"{number}.{n}" for n in range(3)]
        async with AsyncSession(engine) as session:
            session.add(Author(name="author 1"))
            with pytest.raises(sa.exc.IntegrityError):
                await session.commit()
            await session.rollback()
            assert await session.scalar(sa.select(sa.func.count()).select_from(Book)) == 24

    with_engine(work)


def test_the_loop_goes_on_while_a_statement_waits_for_another() -> None:
    async def work(engine: AsyncEngine) -> None:
        async with engine.begin() as connection:
            await connection.execute(sa.insert(Author), {"id": 1, "name": "Ann"})
        mine = sa.select(Author.name).where(Author.id == 1).with_for_update()
        async with engine.connect() as first, engine.connect() as second:
            await first.execute(mine)
            waiting = asyncio.create_task(second.execute(mine))
            await asyncio.sleep(0.1)
            assert not waiting.done()
            await first.rollback()
            assert (await waiting).scalar() == "Ann"

    with_engine(work)


def test_a_statement_that_is_cancelled_ends() -> None:
    async def work(engine: AsyncEngine) -> None:
        begin = time.monotonic()
        async with engine.connect() as connection:
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(connection.execute(sa.text(SLOW)), 0.2)
        async with engine.connect() as connection:
            assert await connection.scalar(sa.text("SELECT 1")) == 1
        assert time.monotonic() - begin < 30

    with_engine(work)


def test_results_are_streamed() -> None:
    async def work(engine: AsyncEngine) -> None:
        numbers = sa.text("SELECT * FROM generate_series(1, 1000) AS n(i) ORDER BY i")
        async with engine.connect() as connection:
            async with connection.stream(numbers) as result:
                assert [row.i async for row in result] == list(range(1, 1001))
            result = await connection.stream(numbers)
            assert (await result.scalars().fetchmany(3)) == [1, 2, 3]
            await result.close()
            assert (await connection.execute(numbers)).scalars().partitions(600).__next__() == list(range(1, 601))

    with_engine(work)


def test_an_async_engine_reflects_tables_and_obeys_autocommit() -> None:
    async def work(engine: AsyncEngine) -> None:
        async with engine.connect() as connection:
            names = await connection.run_sync(lambda sync: sa.inspect(sync).get_table_names())
            assert names == ["author", "book"]
            assert await connection.get_isolation_level() == "SERIALIZABLE"
        async with engine.execution_options(isolation_level="AUTOCOMMIT").connect() as connection:
            await connection.execute(sa.insert(Author), {"name": "Ann"})
            raw = await connection.get_raw_connection()
            assert raw.driver_connection is not None and not raw.driver_connection.in_transaction

    with_engine(work)


def test_an_engine_takes_connections_from_a_creator() -> None:
    async def create() -> dbapi.Connection:
        return dbapi.connect(":memory:asyncio")

    async def run() -> None:
        async with opened(async_creator=create) as engine, engine.connect() as connection:
            assert await connection.scalar(sa.select(sa.func.count()).select_from(Author)) == 0

    asyncio.run(run())


def test_a_connection_that_was_closed_is_replaced() -> None:
    async def run() -> None:
        async with opened(pool_pre_ping=True) as engine:
            async with engine.connect() as connection:
                (await connection.get_raw_connection()).driver_connection.close()  # type: ignore[union-attr]
            async with engine.connect() as connection:
                assert await connection.scalar(sa.text("SELECT 1")) == 1

    asyncio.run(run())
