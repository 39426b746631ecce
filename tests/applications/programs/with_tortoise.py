"""Tortoise ORM with asyncpg: the day makes purchases, which two workers ship."""

import asyncio
from decimal import Decimal

from common import NAMES, PURCHASES, STOCK, URL, WORD, raises, serve
from tortoise import Model, Tortoise, fields
from tortoise.exceptions import IntegrityError
from tortoise.expressions import F
from tortoise.functions import Sum
from tortoise.transactions import in_transaction


class Customer(Model):
    email = fields.CharField(100, unique=True)
    profile = fields.JSONField(default=dict)


class Product(Model):
    name = fields.TextField(description="as on the label")
    price = fields.DecimalField(8, 2)
    stock = fields.IntField()


class Purchase(Model):
    customer = fields.ForeignKeyField("shop.Customer", "purchases", db_index=True)
    product = fields.ForeignKeyField("shop.Product", "purchases")
    quantity = fields.IntField()
    state = fields.CharField(10, default="new", db_index=True)
    created_at = fields.DatetimeField(auto_now_add=True, db_index=True)
    worker = fields.TextField(null=True)


async def ship():
    async with in_transaction():
        if purchase := await Purchase.filter(state="new").order_by("id").select_for_update(skip_locked=True).first():
            await Product.filter(id=purchase.product_id).update(stock=F("stock") - purchase.quantity)
            await purchase.update_from_dict({"state": "shipped", "worker": NAMES[0]}).save()
        return purchase


async def work():
    loop = asyncio.get_running_loop()
    await asyncio.to_thread(serve, lambda: asyncio.run_coroutine_threadsafe(ship(), loop).result())


async def day():
    for number in range(PURCHASES):
        async with in_transaction():
            customer = await Customer.get(email=f"c{1 + number}@example.com")
            purchase = await Purchase.create(customer=customer, product=await Product[1 + number % 10], quantity=2)
        own = await customer.purchases.all().select_related("product").order_by("-created_at").limit(5)
        assert (len(own), own[0], own[0].product.price) == (5, purchase, Decimal("1.50") + number % 10)
        page = await Purchase.all().select_related("product").prefetch_related("customer").order_by("-created_at")[:20]
        assert (len(page), page[0].customer) == (20, customer)

    await Customer.bulk_create([Customer(email=f"guest{number}@example.com") for number in range(500)])
    guests = Customer.filter(email__startswith="guest")
    await Purchase.bulk_create(
        [Purchase(customer=one, product_id=100, quantity=1, state="gift") for one in await guests]
    )
    with raises(IntegrityError):
        await Customer.create(email="c1@example.com")
    await Customer.update_or_create({"profile": {"vip": True}}, email="c1@example.com")
    assert (await Customer.get(profile__contains={"vip": True})).id == 1
    assert await guests.delete() == 500

    while await Purchase.exists(state="new"):
        await asyncio.sleep(0.1)
    assert sum(STOCK - product.stock for product in await Product.all()) == 2 * PURCHASES
    assert set(await Purchase.all().distinct().values_list("worker", flat=True)) == {None, "a", "b"}
    sales = Product.annotate(sold=Sum("purchases__quantity")).filter(sold__gt=0).group_by("name")
    sold = dict(await sales.values_list("name", "sold"))
    assert (len(sold), sum(sold.values())) == (97, 10 * await Customer.all().count() + 2 * PURCHASES)


async def main():
    await Tortoise.init(db_url=URL.replace("postgresql:", "asyncpg:"), modules={"shop": ["__main__"]})
    try:
        await {"migrate": Tortoise.generate_schemas, "work": work, "day": day}[WORD]()
    finally:
        await Tortoise.close_connections()


asyncio.run(main())
