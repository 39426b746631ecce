"""ODMantic, a mapper with references and transactions, does its ordinary work on PhantomDB."""

from __future__ import annotations

from pathlib import Path

import pytest
from odmantic import EmbeddedModel, Field, Model, Reference, SyncEngine
from odmantic.exceptions import DuplicateKeyError

import phantomdb

pytestmark = pytest.mark.slow


class Publisher(Model):
    name: str
    founded: int = Field(ge=1400)


class Size(EmbeddedModel):
    width: float


class Book(Model):
    title: str = Field(unique=True)
    pages: int = Field(index=True)
    publisher: Publisher = Reference()
    size: Size


def test_odmantic_saves_finds_and_removes_models(tmp_path: Path) -> None:
    with phantomdb.MongoClient(tmp_path / "shop") as client:
        engine = SyncEngine(client, database="library")
        engine.configure_database([Publisher, Book])
        house = Publisher(name="House", founded=1900)
        engine.save_all(
            [
                Book(title=f"book {number}", pages=number, publisher=house, size=Size(width=number))
                for number in range(20)
            ]
        )
        found = list(engine.find(Book, (Book.pages > 5) & (Book.size.width < 9), sort=Book.pages.desc(), limit=2))
        assert [(book.title, book.publisher.name) for book in found] == [("book 8", "House"), ("book 7", "House")]
        found[0].pages = 100
        engine.save(found[0])
        assert engine.find_one(Book, Book.pages == 100).title == "book 8"
        with pytest.raises(DuplicateKeyError):
            engine.save(Book(title="book 1", pages=1, publisher=house, size=Size(width=1)))
        with engine.transaction() as transaction:
            transaction.save(Publisher(name="Nobody", founded=1500))
            transaction.abort()
        engine.delete(found[1])
        assert (engine.count(Publisher), engine.count(Book), engine.remove(Book, Book.pages < 3)) == (1, 19, 3)
