"""Schemas and transactions as applications have them, beside SQLite.

    python -m asv_bench.embedded.applications [schemas] [orders] [orm] [--rows 3000] [--kinds FILE.json] [--json FILE]

    schemas   one row is inserted, updated, upserted and deleted, in tables that each have one ordinary feature
    orders    the five transactions of TPC-C in its mix: one warehouse at a tenth of the size, with all foreign keys
              (not an audited result)
    orm       a small forum through SQLAlchemy's ORM

Microseconds of processor time for a call, without syncing. Both engines run in one process, in turns of 50 calls; the
first tenth warms up. A ratio above 1 is faster than SQLite. Both databases must end with the same contents.
"""

from __future__ import annotations

import argparse
import json
import sqlite3
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import phantomdb.dbapi
from asv_bench.support.options import Parser
from asv_bench.support.orders import ORDERS, Warehouse, items

TURN_CALLS = 50
MIX = "orders: the mix"
Text = str | Sequence[str]  # for both engines, or (ours, SQLite's)
Call = Callable[[int], str | None]  # does the work with this number; in the mix, returns the name of its line
Line = tuple[str, Call, range]
Suite = Generator[Line, None, None]

CHILD = "CREATE TABLE child (id integer PRIMARY KEY, t integer REFERENCES t (id){}); CREATE INDEX i ON child (t)"
TRIGGER = (
    "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {} END $$;"
    "CREATE TRIGGER g {} UPDATE ON t FOR EACH ROW EXECUTE FUNCTION f()"
)
# name: (the rest of the table's definition, further statements)
KINDS: dict[str, tuple[Text, Text]] = {
    "plain": ("", ""),
    "index": ("", "CREATE INDEX i ON t (name, n)"),
    "unique index": ("", "CREATE UNIQUE INDEX i ON t (name)"),
    "partial index": ("", "CREATE INDEX i ON t (name) WHERE n < 50"),
    "index over lower()": ("", "CREATE UNIQUE INDEX i ON t (lower(name))"),
    "CHECK": (", CHECK (n >= 0 AND length(name) < 40)", ""),
    "default of now": (", at timestamp DEFAULT CURRENT_TIMESTAMP", ""),
    "default of a UUID": (
        (", token uuid DEFAULT gen_random_uuid() UNIQUE", ", token blob DEFAULT (randomblob(16)) UNIQUE"),
        "",
    ),
    "generated column": (", twice integer GENERATED ALWAYS AS (n * 2) STORED", ""),
    "refers to another table": (", FOREIGN KEY (n) REFERENCES parent (id)", "CREATE INDEX i ON t (n)"),
    "deferred foreign key": (", FOREIGN KEY (n) REFERENCES parent (id) DEFERRABLE INITIALLY DEFERRED", ""),
    "is referred to": ("", CHILD.format("")),
    "ON DELETE CASCADE": ("", CHILD.format(" ON DELETE CASCADE")),
    "ON DELETE SET NULL": ("", CHILD.format(" ON DELETE SET NULL")),
    "trigger that logs": (
        "",
        (
            "CREATE TABLE log (t integer);" + TRIGGER.format("INSERT INTO log VALUES (NEW.id); RETURN NULL;", "AFTER"),
            (
                "CREATE TABLE log (t integer); CREATE TRIGGER g AFTER UPDATE ON t "
                "BEGIN INSERT INTO log VALUES (NEW.id); END"
            ),
        ),
    ),
    "trigger that sets a time": (
        ", at timestamp",
        (
            TRIGGER.format("NEW.at := now(); RETURN NEW;", "BEFORE"),
            "CREATE TRIGGER g AFTER UPDATE ON t BEGIN UPDATE t SET at = CURRENT_TIMESTAMP WHERE id = NEW.id; END",
        ),
    ),
}


def tune(connection: sqlite3.Connection) -> None:
    for pragma in ("journal_mode=WAL", "synchronous=OFF", "cache_size=-262144", "foreign_keys=ON"):
        connection.execute(f"PRAGMA {pragma}")


class Engine:
    """A new database of either kind in `folder`; calling it runs a statement."""

    def __init__(self, is_ours: bool, folder: str) -> None:
        self.is_ours = is_ours
        self.connection: Any
        if is_ours:
            self.connection = phantomdb.dbapi.connect(f"{folder}/db", durability="none", autocommit=True)
        else:
            self.connection = sqlite3.connect(f"{folder}/db", isolation_level=None)
            tune(self.connection)
        self.cursor = self.connection.cursor()

    def __call__(self, text: str, *values: object) -> Any:
        self.cursor.execute(text, values)
        return self.cursor.fetchall() if self.cursor.description else None

    def own(self, text: Text) -> str:
        return text if isinstance(text, str) else text[not self.is_ours]

    def script(self, text: Text) -> None:
        if own := self.own(text):
            (self.cursor.execute if self.is_ours else self.cursor.executescript)(own)

    def fill(self, table: str, rows: Sequence[tuple[object, ...]]) -> None:
        self("BEGIN")
        self.cursor.executemany(f"INSERT INTO {table} VALUES ({', '.join('?' * len(rows[0]))})", rows)
        self("COMMIT")

    def close(self) -> None:
        self.connection.close()


# A suite yields its lines, each of which finds what those before it have left. `contents` gets what it ends with.


def schemas(is_ours: bool, options: argparse.Namespace, contents: list[object]) -> Suite:
    kinds = json.loads(Path(options.kinds).read_text()) if options.kinds else KINDS
    for kind, (rest, more) in kinds.items():
        with tempfile.TemporaryDirectory() as folder, closing(Engine(is_ours, folder)) as db:
            db.script("CREATE TABLE parent (id integer PRIMARY KEY)")
            db.fill("parent", [(n,) for n in range(200)])
            db.script(f"CREATE TABLE t (id integer PRIMARY KEY, name text NOT NULL, n integer{db.own(rest)})")
            db.script(more)
            has_children = "child" in db.own(more) and "ON DELETE" in db.own(more)
            yield from changes_of_rows(db, kind, options.rows, has_children)
            contents.append(db("SELECT count(*), sum(n) FROM t"))


def changes_of_rows(db: Engine, kind: str, rows: int, has_children: bool) -> Iterator[Line]:
    ids, insert = range(rows), "INSERT INTO t (id, name, n) VALUES (?, ?, ?)"
    upsert = f"{insert} ON CONFLICT (id) DO UPDATE SET n = t.n + excluded.n"
    yield f"{kind}: INSERT", lambda i: db(insert, i, f"Name {i}", i % 100), ids
    if has_children:
        db.fill("child", [(n, n // 2) for n in range(2 * rows)])
    yield f"{kind}: UPDATE", lambda i: db("UPDATE t SET n = n + 1, name = ? WHERE id = ?", f"New {i}", i), ids
    yield f"{kind}: upsert", lambda i: db(upsert, 2 * i, f"Other {i}", 1), ids
    yield f"{kind}: DELETE", lambda i: db("DELETE FROM t WHERE id = ?", i), ids


# -------------------------------------------------------------------- orders

ITEMS, PEOPLE = 10_000, 300


def orders(is_ours: bool, options: argparse.Namespace, contents: list[object]) -> Suite:
    with tempfile.TemporaryDirectory() as folder, closing(Engine(is_ours, folder)) as db:
        db.script(ORDERS.format(sharded=""))
        for table, rows in [("item", items(ITEMS)), *(warehouse := Warehouse(db, 1, ITEMS, PEOPLE)).rows()]:
            db.fill(table, rows)
        yield MIX, lambda _: f"orders: {warehouse.next()}", range(options.rows)
        for text in ("SELECT sum(balance), sum(deliveries) FROM customer", "SELECT count(*), sum(amount) FROM line"):
            contents.append([int(value) for value in db(text)[0]])


# -------------------------------------------------------------------- orm


def orm(is_ours: bool, options: argparse.Namespace, contents: list[object]) -> Suite:
    import sqlalchemy as sa
    from sqlalchemy.orm import DeclarativeBase, Session, mapped_column, relationship, selectinload

    class Base(DeclarativeBase):
        pass

    class Member(Base):
        __tablename__ = "member"
        id = mapped_column(sa.Integer, primary_key=True)
        mail = mapped_column(sa.String(80), unique=True)

    class Post(Base):
        __tablename__ = "post"
        id = mapped_column(sa.Integer, primary_key=True)
        member_id = mapped_column(sa.ForeignKey("member.id"), index=True)
        title, views = mapped_column(sa.Text), mapped_column(sa.Integer, default=0)
        at = mapped_column(sa.DateTime, server_default=sa.func.now(), onupdate=sa.func.now())
        member, replies = relationship(Member), relationship("Reply", cascade="all, delete-orphan")

    class Reply(Base):
        __tablename__ = "reply"
        id = mapped_column(sa.Integer, primary_key=True)
        post_id = mapped_column(sa.ForeignKey("post.id"), index=True)
        text = mapped_column(sa.Text)

    def line(name: str, work: Callable[[Session, int], object]) -> Line:
        def request(number: int) -> None:
            with Session(engine) as session, session.begin():
                work(session, number)

        return f"orm: {name}", request, range(1, options.rows // 5 + 1)

    def page(session: Session, number: int) -> None:
        session.scalars(
            sa.select(Post)
            .join(Post.member)
            .where(Member.mail == f"{1 + number % 50}@example.org")
            .order_by(Post.id.desc())
            .limit(20)
            .options(selectinload(Post.replies))
        ).all()

    def view(session: Session, number: int) -> None:
        session.get_one(Post, number).views += 1

    with tempfile.TemporaryDirectory() as folder:
        engine = sa.create_engine(f"phantomdb:///{folder}/db?durability=none" if is_ours else f"sqlite:///{folder}/db")
        if not is_ours:
            sa.event.listen(engine, "connect", lambda connection, _: tune(connection))
        Base.metadata.create_all(engine)
        yield line("sign up", lambda session, n: session.add(Member(mail=f"{n}@example.org")))
        yield line(
            "post with three replies",
            lambda session, n: session.add(
                Post(member_id=1 + n % 50, title=f"t{n}", replies=[Reply(text="r") for _ in range(3)])
            ),
        )
        yield line("page of 20", page)
        yield line("count a view", view)
        yield line("delete a post", lambda session, n: session.delete(session.get(Post, n)))
        with engine.connect() as connection:
            contents += [
                connection.scalar(sa.select(sa.func.count()).select_from(table)) for table in (Member, Post, Reply)
            ]
        engine.dispose()


# -------------------------------------------------------------------- measuring


def measured(lines: Sequence[Line]) -> dict[str, list[float]]:
    """Microseconds for a call of the same line in each engine, and of the lines that its calls name."""
    name, _, numbers = lines[0]
    spent: dict[str, list[list[float]]] = defaultdict(lambda: [[] for _ in lines])
    for start in range(0, len(numbers), TURN_CALLS):
        for engine, (_, call, _) in enumerate(lines):
            turn = numbers[start : start + TURN_CALLS]
            for batch in [turn[at : at + 1] for at in range(len(turn))] if name == MIX else [turn]:
                began = time.process_time()  # reading this clock takes as long as a short statement
                own = list(map(call, batch))[-1]
                each = 1e6 * (time.process_time() - began) / len(batch)
                for line in filter(None, (own, name)) if start >= len(numbers) // 10 else ():
                    spent[line][engine] += [each] * len(batch)
    return {line: [sum(times) / len(times) for times in engines] for line, engines in sorted(spent.items())}


def main() -> None:
    suites = {"schemas": schemas, "orders": orders, "orm": orm}
    parser = Parser(__doc__, tiny="--rows 250")
    parser.add_argument("suites", nargs="*", default=list(suites))
    parser.add_argument("--rows", type=int, default=3000)
    parser.add_argument("--kinds", help="a file with other kinds of tables, in the form of KINDS")
    parser.add_argument("--json", help="a file for the ratios")
    options, ratios = parser.parse_args(), {}
    print("| microseconds | SQLite | PhantomDB | ratio |\n|---|---|---|---|")
    for suite in options.suites:
        expected, contents = list[object](), list[object]()
        with ExitStack() as stack:
            both = [
                stack.enter_context(closing(suites[suite](is_ours, options, ends)))
                for is_ours, ends in ((False, expected), (True, contents))
            ]
            for lines in zip(*both, strict=True):
                for name, (theirs, ours) in measured(lines).items():
                    ratios[name] = theirs / ours
                    print(f"| {name} | {theirs:.1f} | {ours:.1f} | {ratios[name]:.2f} |", flush=True)
        if contents != expected:
            sys.exit(f"{suite}: SQLite ends with {expected}, PhantomDB with {contents}")
    if options.json:
        Path(options.json).write_text(json.dumps(ratios))


if __name__ == "__main__":
    main()
