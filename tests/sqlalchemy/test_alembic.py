"""Alembic: a revision right after an upgrade finds nothing to do, and migrations run as on PostgreSQL."""

from __future__ import annotations

import io
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa
from alembic import command
from alembic.autogenerate import compare_metadata
from alembic.config import Config
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy.dialects import postgresql, registry

pytestmark = pytest.mark.slow

registry.register("phantomdb", "phantomdb.sqlalchemy", "PhantomDialect")  # the entry point needs an installation


@pytest.fixture
def engine() -> Iterator[sa.Engine]:
    made = sa.create_engine("phantomdb:///:memory:")
    yield made
    made.dispose()


def differences(connection: sa.Connection, metadata: sa.MetaData) -> Any:
    return compare_metadata(
        MigrationContext.configure(connection, opts={"compare_server_default": True, "compare_type": True}), metadata
    )


def table(*items: Any, **options: Any) -> sa.Table:
    return sa.Table(
        "item",
        sa.MetaData(),
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("name", sa.String(20)),
        sa.Column("n", sa.Integer),
        *items,
        **options,
    )


TYPES = [
    sa.Integer,
    sa.BigInteger,
    sa.SmallInteger,
    sa.String,
    sa.String(5),
    sa.Text,
    sa.Unicode(7),
    sa.UnicodeText,
    sa.CHAR(3),
    sa.Numeric,
    sa.Numeric(8, 2),
    sa.Numeric(8),
    sa.Float,
    sa.Float(53),
    sa.Double,
    sa.REAL,
    sa.Boolean,
    sa.Date,
    sa.Time,
    sa.DateTime,
    sa.DateTime(timezone=True),
    sa.Interval,
    sa.LargeBinary,
    sa.Uuid,
    sa.Interval(second_precision=6),
    sa.JSON,
    sa.JSON().with_variant(postgresql.JSONB(), "postgresql"),
    postgresql.JSONB,
    sa.ARRAY(sa.Integer),
    sa.ARRAY(sa.String),
    postgresql.ARRAY(sa.String(5)),
    sa.PickleType,
    sa.String(collation="de-x-icu"),
    sa.Enum("a", "b", name="letter"),
    sa.Enum("a", "b", name="letter", native_enum=False, create_constraint=True),
    postgresql.ENUM("a", name="one"),
]
DEFAULTS = [
    (sa.DateTime(timezone=True), sa.func.now()),
    (sa.DateTime, sa.text("CURRENT_TIMESTAMP")),
    (sa.Integer, "0"),
    (sa.Integer, sa.text("-1")),
    (sa.String, "abc"),
    (sa.String(9), sa.text("'abc'")),
    (sa.String, ""),
    (sa.Boolean, sa.true()),
    (sa.Boolean, "false"),
    (sa.Numeric(8, 2), "1.50"),
    (sa.Float, "1.5"),
    (sa.JSON, "{}"),
    (postgresql.JSONB, sa.text("'{}'::jsonb")),
    (sa.Uuid, sa.text("gen_random_uuid()")),
    (sa.ARRAY(sa.Integer), "{}"),
    (sa.Date, sa.text("CURRENT_DATE")),
    (sa.Date, "2024-01-01"),
    (sa.Integer, sa.text("1 + 2")),
    (sa.Interval, "1 day"),
    (sa.DateTime, sa.text("timezone('utc', now())")),
    (sa.DateTime, sa.text("(now() AT TIME ZONE 'utc')")),
    (sa.Enum("a", "b", name="letter"), "a"),
]
PARTS = [
    [sa.UniqueConstraint("name")],
    [sa.UniqueConstraint("name", "n", name="both", postgresql_nulls_not_distinct=True)],
    [sa.UniqueConstraint("name", deferrable=True, initially="DEFERRED")],
    [sa.CheckConstraint("n > 0", name="positive")],
    [sa.Index("one", "name")],
    [sa.Index("two", "name", "n", unique=True)],
    [sa.Index("lower", sa.text("lower(name)"))],
    [sa.Index("down", sa.text("n DESC"), "name")],
    [sa.Index("last", sa.text("n DESC NULLS LAST"))],
    [sa.Index("some", "name", postgresql_where=sa.text("n > 0"))],
    [sa.Index("more", "name", postgresql_include=["n"])],
    [sa.Column("parent", sa.ForeignKey("item.id", ondelete="CASCADE", onupdate="SET NULL"), index=True)],
    [sa.Column("k", sa.Integer, sa.Identity(always=True, start=5, increment=3))],
    [sa.Column("twice", sa.Integer, sa.Computed("n * 2"))],
    [sa.Column("note", sa.Text, comment="what 'it' is")],
]


@pytest.mark.parametrize(
    "items",
    [
        *([sa.Column("x", type_)] for type_ in TYPES),
        *([sa.Column("x", type_, server_default=default)] for type_, default in DEFAULTS),
        *PARTS,
    ],
)
def test_autogenerate_finds_no_difference_after_create_all(engine: sa.Engine, items: list[Any]) -> None:
    metadata = table(*items, comment="items").metadata
    metadata.create_all(engine)
    with engine.connect() as connection:
        assert differences(connection, metadata) == []


def test_autogenerate_finds_changed_columns_defaults_and_indexes(engine: sa.Engine) -> None:
    table(sa.Column("x", sa.Integer, server_default="1"), sa.Index("one", "name")).metadata.create_all(engine)
    wanted = table(sa.Column("x", sa.BigInteger, server_default="2"), sa.Column("y", sa.Text), sa.Index("one", "n"))
    with engine.connect() as connection:
        found = differences(connection, wanted.metadata)
    kinds = [part[0] for change in found for part in (change if isinstance(change, list) else [change])]
    assert sorted(kinds) == ["add_column", "add_index", "modify_default", "modify_type", "remove_index"]


def test_the_operations_of_migrations_run(engine: sa.Engine) -> None:
    """Those that migrations are made of, and batches, which SQLite needs."""
    with engine.begin() as connection:
        op = Operations(MigrationContext.configure(connection))
        letters = postgresql.ENUM("a", "b", name="letter")
        letters.create(connection)
        op.create_table(
            "item",
            sa.Column("id", sa.Integer, primary_key=True),
            sa.Column("n", sa.String(5)),
            sa.Column("letter", postgresql.ENUM(name="letter", create_type=False)),
        )
        op.bulk_insert(sa.table("item", sa.column("id"), sa.column("n")), [{"id": 1, "n": "5"}])
        op.alter_column(
            "item", "n", type_=sa.Integer(), postgresql_using="n::integer", server_default="7", nullable=False
        )
        op.add_column("item", sa.Column("at", sa.DateTime, server_default=sa.func.now()))
        op.create_index("by_n", "item", ["n"], unique=True)
        op.create_check_constraint("positive", "item", "n > 0")
        op.create_unique_constraint("once", "item", ["n", "at"])
        op.execute("ALTER TYPE letter ADD VALUE 'c'")
        op.alter_column("item", "n", new_column_name="number")
        op.rename_table("item", "thing")
        with op.batch_alter_table("thing") as batch:
            batch.drop_constraint("once", type_="unique")
            batch.drop_column("at")
            batch.alter_column("number", type_=sa.BigInteger())
        op.drop_index("by_n", table_name="thing")
    with engine.connect() as connection:
        assert connection.execute(sa.text("SELECT * FROM thing")).mappings().all() == [
            {"id": 1, "number": 5, "letter": None}
        ]


def test_migrations_create_the_type_of_an_enum_and_convert_a_column_of_text(engine: sa.Engine) -> None:
    level, size = sa.Enum("low", "it's 100% :high?", name="Level"), sa.Enum("small", "large", name="size")
    with engine.begin() as connection:
        op = Operations(MigrationContext.configure(connection))
        op.create_table("item", sa.Column("Level", sa.String(20)))
        op.bulk_insert(sa.table("item", sa.column("Level")), [{"Level": label} for label in level.enums])
        op.alter_column("item", "Level", type_=level)
        op.add_column("item", sa.Column("sizes", sa.ARRAY(size), server_default="{large}"))
        op.create_table("other", sa.Column("size", size))
        assert connection.exec_driver_sql('SELECT * FROM item ORDER BY "Level"').all() == [
            (label, ["large"]) for label in level.enums
        ]
        with pytest.raises(sa.exc.DBAPIError, match="already exists"):
            op.add_column("item", sa.Column("more", sa.Enum("small", "huge", name="size")))


ENVIRONMENT = """
import sqlalchemy as sa
from alembic import context

url, metadata = context.config.get_main_option("sqlalchemy.url"), context.config.attributes["metadata"]
if context.is_offline_mode():
    context.configure(url=url, target_metadata=metadata, literal_binds=True)
    context.run_migrations()
else:
    engine = sa.create_engine(url)
    with engine.connect() as connection:
        context.configure(connection=connection, target_metadata=metadata, compare_server_default=True)
        with context.begin_transaction():
            context.run_migrations()
    engine.dispose()
"""
TEMPLATE = """
import sqlalchemy as sa
from alembic import op
from sqlalchemy.dialects import postgresql

revision, down_revision = ${repr(up_revision)}, ${repr(down_revision)}

def upgrade():
    ${upgrades or "pass"}

def downgrade():
    ${downgrades or "pass"}
"""


def test_alembics_commands_run(tmp_path: Path) -> None:
    """revision, upgrade, check, downgrade, and the migrations as a text of SQL."""
    scripts = tmp_path / "scripts"
    (scripts / "versions").mkdir(parents=True)
    (scripts / "env.py").write_text(ENVIRONMENT)
    (scripts / "script.py.mako").write_text(TEMPLATE)
    url, output = f"phantomdb:///{tmp_path / 'data'}?durability=none", io.StringIO()

    def config(*items: Any) -> Config:
        made = Config(stdout=output, output_buffer=output, attributes={"metadata": table(*items).metadata})
        made.set_main_option("script_location", str(scripts))
        made.set_main_option("sqlalchemy.url", url)
        return made

    letter = sa.Enum("a", "b", name="letter")
    first = [sa.Column("data", sa.JSON), sa.Column("made", sa.DateTime(timezone=True), server_default=sa.func.now())]
    second = [sa.Column("data", sa.JSON, nullable=False), sa.Column("letter", letter, index=True)]
    for message, items in (("one", first), ("two", second)):
        command.revision(config(*_copies(items)), message, autogenerate=True)
        command.upgrade(config(*_copies(items)), "head")
        command.check(config(*_copies(items)))
    command.downgrade(config(*_copies(first)), "-1")
    command.upgrade(config(*_copies(second)), "head", sql=True)
    assert "CREATE TABLE item" in output.getvalue()
    engine = sa.create_engine(url)
    assert [column["name"] for column in sa.inspect(engine).get_columns("item")] == ["id", "name", "n", "data", "made"]
    engine.dispose()


def _copies(columns: list[sa.Column[Any]]) -> list[sa.Column[Any]]:
    return [column._copy() for column in columns]
