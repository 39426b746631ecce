"""SQLAlchemy's ORM: the day makes purchases, which two workers ship. Alembic writes the migrations from the models."""

from datetime import datetime
from decimal import Decimal
from pathlib import Path

import sqlalchemy as sa
from alembic import command
from alembic.config import Config
from common import NAMES, PURCHASES, STOCK, URL, WORD, raises, serve, until
from sqlalchemy import func, orm, select
from sqlalchemy.dialects.postgresql import JSONB, insert
from sqlalchemy.orm import Mapped, mapped_column

ENVIRONMENT = """
from alembic import context
context.configure(**context.config.attributes, compare_server_default=True)
with context.begin_transaction():
    context.run_migrations()
"""
engine = sa.create_engine(URL.replace("postgresql:", "postgresql+psycopg:"))
Session = orm.sessionmaker(engine)


class Base(orm.DeclarativeBase):
    pass


class Customer(Base):
    __tablename__ = "customer"
    __table_args__ = (sa.Index("customer_profile", "profile", postgresql_using="gin"),)
    id: Mapped[int] = mapped_column(primary_key=True)
    email: Mapped[str] = mapped_column(sa.String(100), unique=True)
    profile: Mapped[dict] = mapped_column(JSONB, server_default="{}")
    purchases: Mapped[list["Purchase"]] = orm.relationship(back_populates="customer", passive_deletes="all")


class Product(Base):
    __tablename__ = "product"
    id: Mapped[int] = mapped_column(sa.Identity(), primary_key=True)
    name: Mapped[str] = mapped_column(comment="as on the label")
    price: Mapped[Decimal] = mapped_column(sa.Numeric(8, 2))
    stock: Mapped[int] = mapped_column(sa.CheckConstraint("stock >= 0"))


class Purchase(Base):
    __tablename__ = "purchase"
    id: Mapped[int] = mapped_column(sa.BigInteger, primary_key=True)
    customer_id: Mapped[int] = mapped_column(sa.ForeignKey("customer.id", ondelete="CASCADE"), index=True)
    product_id: Mapped[int] = mapped_column(sa.ForeignKey("product.id"))
    quantity: Mapped[int]
    state: Mapped[str] = mapped_column(sa.Enum("new", "shipped", name="state"), server_default="new")
    created_at: Mapped[datetime] = mapped_column(sa.DateTime(timezone=True), server_default=func.now(), index=True)
    customer: Mapped[Customer] = orm.relationship(back_populates="purchases")
    product: Mapped[Product] = orm.relationship()


def second_release():
    Purchase.worker = mapped_column(sa.Text)
    sa.Index("purchase_new", Purchase.id, postgresql_where=sa.text("state = 'new'"))


def migrate():
    config = Config("alembic.ini")
    with engine.begin() as connection:
        config.attributes.update(connection=connection, target_metadata=Base.metadata)
        if Path("migrations").exists():
            second_release()
        else:
            command.init(config, "migrations")
            Path("migrations/env.py").write_text(ENVIRONMENT)
        command.revision(config, autogenerate=True)
        command.upgrade(config, "head")
        command.check(config)  # the catalog says what the models say


def ship():
    with Session.begin() as session:
        waiting = select(Purchase).filter_by(state="new").order_by(Purchase.id).limit(1)
        if purchase := session.scalar(waiting.with_for_update(skip_locked=True)):
            purchase.product.stock = Product.stock - purchase.quantity
            purchase.state, purchase.worker = "shipped", NAMES[0]
        return purchase


def day():
    for number in range(PURCHASES):
        with Session.begin() as session:
            customer = session.scalars(select(Customer).filter_by(email=f"c{1 + number}@example.com")).one()
            purchase = Purchase(customer=customer, product=session.get(Product, 1 + number % 10), quantity=2)
            session.add(purchase)
            newest = select(Purchase).options(orm.joinedload(Purchase.product)).order_by(Purchase.created_at.desc())
            own = session.scalars(newest.filter_by(customer=customer).limit(5)).all()
            assert (len(own), own[0], own[0].product.price) == (5, purchase, Decimal("1.50") + number % 10)
            page = session.scalars(newest.options(orm.selectinload(Purchase.customer)).limit(20)).all()
            assert (len(page), page[0].customer) == (20, customer)

    with Session.begin() as session:
        guests = [Customer(email=f"guest{number}@example.com") for number in range(500)]
        session.add_all(Purchase(customer=guest, product_id=100, quantity=1, state="shipped") for guest in guests)
        with raises(sa.exc.IntegrityError), session.begin_nested():
            session.add(Customer(email="c1@example.com"))
        upsert = insert(Customer).values(email="c1@example.com", profile={"vip": True})
        merged = {"profile": Customer.profile.concat(upsert.excluded.profile)}
        session.execute(upsert.on_conflict_do_update(index_elements=["email"], set_=merged))
        vip = session.scalars(select(Customer).where(Customer.profile.contains({"vip": True}))).one()
        assert vip.profile == {"tier": 1, "tags": ["t1"], "vip": True}
        assert session.execute(sa.delete(Customer).where(Customer.email.startswith("guest"))).rowcount == 500

    with Session() as session:
        until(lambda: not session.scalar(select(sa.exists().where(Purchase.state == "new"))))
        assert session.scalar(select(func.sum(STOCK - Product.stock))) == 2 * PURCHASES
        assert set(session.scalars(select(Purchase.worker).distinct())) == {None, "a", "b"}
        sales = select(Product.name, func.sum(Purchase.quantity).label("sold")).join_from(Purchase, Product)
        sold = dict(session.execute(sales.group_by(Product.id)).all())
        assert (len(sold), sum(sold.values())) == (97, 10 * session.query(Customer).count() + 2 * PURCHASES)


if WORD != "migrate":
    second_release()
{"migrate": migrate, "work": lambda: serve(ship), "day": day}[WORD]()
