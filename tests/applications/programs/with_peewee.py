"""Peewee: the day makes purchases, which two workers ship."""

from datetime import UTC, datetime
from decimal import Decimal

import peewee as pw
from common import NAMES, PURCHASES, STOCK, URL, WORD, raises, serve, until
from playhouse import migrate as migrations
from playhouse.postgres_ext import BinaryJSONField, DateTimeTZField, PostgresqlExtDatabase
from playhouse.reflection import generate_models

db = PostgresqlExtDatabase(URL)


class Customer(db.Model):
    email = pw.CharField(unique=True)
    profile = BinaryJSONField(default=dict)


class Product(db.Model):
    name = pw.TextField()
    price = pw.DecimalField(8, 2)
    stock = pw.IntegerField(constraints=[pw.Check("stock >= 0")])


class Purchase(db.Model):
    customer = pw.ForeignKeyField(Customer, backref="purchases", on_delete="CASCADE")
    product = pw.ForeignKeyField(Product)
    quantity = pw.IntegerField()
    state = pw.CharField(10, default="new", index=True)
    created_at = DateTimeTZField(index=True, default=lambda: datetime.now(UTC))
    worker = pw.TextField(null=True)


@db.atomic()
def migrate():
    if not Purchase.table_exists():
        db.create_tables([Customer, Product, Purchase])
        return
    migrator = migrations.PostgresqlMigrator(db)
    migrations.migrate(
        migrator.add_column("product", "note", pw.TextField(default="")),
        migrator.drop_not_null("product", "note"),
        migrator.alter_column_type("purchase", "state", pw.CharField(20)),
        migrator.rename_table("product", "article"),
        migrator.rename_table("article", "product"),
    )
    found = generate_models(db)
    assert found["purchase"].product.rel_model is found["product"] and found["customer"].email.unique


@db.atomic()
def ship():
    waiting = Purchase.select().where(Purchase.state == "new").order_by(Purchase.id)
    if purchase := waiting.for_update("FOR UPDATE SKIP LOCKED").first():
        Product.update(stock=Product.stock - purchase.quantity).where(Product.id == purchase.product_id).execute()
        purchase.state, purchase.worker = "shipped", NAMES[0]
        purchase.save()
    return purchase


def day():
    newest = Purchase.select(Purchase, Product).join(Product).order_by(Purchase.created_at.desc())
    for number in range(PURCHASES):
        with db.atomic():
            customer = Customer.get(email=f"c{1 + number}@example.com")
            purchase = Purchase.create(customer=customer, product=Product[1 + number % 10], quantity=2)
        own = list(newest.where(Purchase.customer == customer).limit(5))
        assert (len(own), own[0], own[0].product.price) == (5, purchase, Decimal("1.50") + number % 10)
        page = list(newest.select_extend(Customer).join_from(Purchase, Customer).paginate(1, 20))
        assert (len(page), page[0].customer) == (20, customer)

    with db.atomic():
        guests = [Customer(email=f"guest{number}@example.com") for number in range(500)]
        Customer.bulk_create(guests)
        Purchase.bulk_create([Purchase(customer=guest, product=100, quantity=1, state="shipped") for guest in guests])
        with raises(pw.IntegrityError), db.atomic():
            Customer.create(email="c1@example.com")
        upsert = Customer.insert(email="c1@example.com", profile={"vip": True})
        upsert.on_conflict(conflict_target=[Customer.email], preserve=[Customer.profile]).execute()
        assert Customer.get(Customer.profile.contains({"vip": True})).id == 1
        assert Customer.delete().where(Customer.email.startswith("guest")).execute() == 500

    until(lambda: not Purchase.select().where(Purchase.state == "new").exists())
    assert Product.select(pw.fn.sum(STOCK - Product.stock)).scalar() == 2 * PURCHASES
    assert set(Purchase.select(Purchase.worker).distinct().scalars()) == {None, "a", "b"}
    sold = dict(Product.select(Product.name, pw.fn.sum(Purchase.quantity)).join(Purchase).group_by(Product.id).tuples())
    assert (len(sold), sum(sold.values())) == (97, 10 * Customer.select().count() + 2 * PURCHASES)


{"migrate": migrate, "work": lambda: serve(ship), "day": day}[WORD]()
