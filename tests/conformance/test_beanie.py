"""Beanie, a mapper for asyncio that takes a client object, does its ordinary work on PhantomDB."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from typing import Annotated

import pytest

if sys.version_info >= (3, 14):
    pytest.skip("Beanie 2.2 does not install on Python 3.14", allow_module_level=True)

from beanie import Document, Indexed, Link, init_beanie
from pydantic import BaseModel

import phantomdb

pytestmark = pytest.mark.slow


class Category(BaseModel):
    name: str


class Shop(Document):
    name: str


class Product(Document):
    name: str
    price: Annotated[float, Indexed()]
    category: Category = Category(name="sweets")
    shop: Link[Shop] | None = None

    class Settings:
        name = "products"


async def work(folder: Path) -> None:
    client = phantomdb.AsyncMongoClient(str(folder))
    await init_beanie(database=client.shop, document_models=[Product, Shop])
    corner = await Shop(name="corner").insert()
    bar = await Product(name="bar", price=5.5, shop=corner).insert()
    await Product.insert_many([Product(name=f"bar {n}", price=n) for n in range(10)])

    dearest = Product.find(Product.price > 6).sort(-Product.price).limit(2)
    assert [one.name async for one in dearest] == ["bar 9", "bar 8"]
    await bar.set({Product.name: "gold bar"})
    await bar.inc({Product.price: 1})
    known = await Product.find_one(Product.name == "gold bar", fetch_links=True)
    assert known is not None and (known.price, known.shop) == (6.5, corner)
    assert await Product.find(Product.category.name == "sweets").avg(Product.price) == 51.5 / 11

    await Product.find(Product.price < 5).delete()
    assert await Product.count() == 6
    found = await Product.aggregate([{"$group": {"_id": "$category.name", "total": {"$sum": "$price"}}}]).to_list()
    assert found == [{"_id": "sweets", "total": 41.5}]
    for _ in range(2):
        await Product.find_one(Product.name == "new").upsert(
            {"$set": {"price": 3.0}}, on_insert=Product(name="new", price=1.0)
        )
    assert [one.price for one in await Product.find(Product.name == "new").to_list()] == [3.0]

    async with client.start_session() as session:
        async with await session.start_transaction():
            await Product(name="undone", price=1.0).insert(session=session)
            assert await Product.find(Product.name == "undone", session=session).count() == 1
            await session.abort_transaction()
    assert await Product.find(Product.name == "undone").count() == 0
    await client.close()


def test_beanie_inserts_queries_updates_and_rolls_back_documents(tmp_path: Path) -> None:
    asyncio.run(work(tmp_path / "db"))
