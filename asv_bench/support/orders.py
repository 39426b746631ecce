"""The five transactions of TPC-C in its mix, with all foreign keys, at a reduced size. No result is an audited one."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

Rows = list[tuple[object, ...]]
DISTRICTS = range(1, 11)
ORDERS = """
CREATE TABLE warehouse (w integer PRIMARY KEY, tax double precision, ytd bigint) {sharded};
CREATE TABLE district (w integer REFERENCES warehouse, d integer, tax double precision, ytd bigint, next_o integer,
                       PRIMARY KEY (w, d)) {sharded};
CREATE TABLE customer (w integer, d integer, c integer, first text, last text, balance bigint, payments integer,
                       deliveries integer, data text, PRIMARY KEY (w, d, c),
                       FOREIGN KEY (w, d) REFERENCES district) {sharded};
CREATE INDEX customer_name ON customer (w, d, last, first);
CREATE TABLE history (w integer, d integer, c integer, amount bigint, at timestamp DEFAULT CURRENT_TIMESTAMP,
                      FOREIGN KEY (w, d, c) REFERENCES customer) {sharded};
CREATE TABLE item (i integer PRIMARY KEY, name text, price bigint);
CREATE TABLE stock (w integer REFERENCES warehouse, i integer REFERENCES item, quantity integer, ytd integer,
                    orders integer, data text, PRIMARY KEY (w, i)) {sharded};
CREATE TABLE orders (w integer, d integer, o integer, c integer, carrier integer, lines integer, PRIMARY KEY (w, d, o),
                     FOREIGN KEY (w, d, c) REFERENCES customer) {sharded};
CREATE INDEX orders_customer ON orders (w, d, c, o);
CREATE TABLE new_order (w integer, d integer, o integer, PRIMARY KEY (w, d, o),
                        FOREIGN KEY (w, d, o) REFERENCES orders) {sharded};
CREATE TABLE line (w integer, d integer, o integer, n integer, i integer, delivered timestamp, quantity integer,
                   amount bigint, PRIMARY KEY (w, d, o, n), FOREIGN KEY (w, d, o) REFERENCES orders,
                   FOREIGN KEY (w, i) REFERENCES stock) {sharded}"""


def items(count: int) -> Rows:
    return [(i, f"item {i}", 100 + i % 9900) for i in range(count)]


class Warehouse:
    """`db` runs a statement with its values. `people` is how many customers a district has. The transactions take the
    number of a district."""

    def __init__(self, db: Callable[..., Any], w: int, item_count: int, people: int) -> None:
        self.db, self.w, self.item_count, self.people, self.dice = db, w, item_count, people, random.Random(w)

    def rows(self) -> Iterator[tuple[str, Rows]]:
        """What its tables begin with."""
        w, pairs = self.w, [(d, n) for d in DISTRICTS for n in range(self.people)]
        yield "warehouse", [(w, 0.1, 0)]
        yield "district", [(w, d, 0.05, 0, self.people) for d in DISTRICTS]
        yield "customer", [(w, d, c, f"first {c}", f"last {c % 100}", 0, 0, 0, "x" * 400) for d, c in pairs]
        yield "stock", [(w, i, 10 + i % 90, 0, 0, "y" * 280) for i in range(self.item_count)]
        yield "orders", [(w, d, o, o, None, 10) for d, o in pairs]
        yield "new_order", [(w, d, o) for d, o in pairs if 3 * o >= 2 * self.people]
        item = partial(self.dice.randrange, self.item_count)
        yield "line", [(w, d, o, n, item(), None, 5, 500) for d, o in pairs for n in range(10)]

    def next(self) -> str:
        """Runs one transaction of the mix, and returns its name."""
        (work,) = self.dice.choices(
            [self.new_order, self.payment, self.status, self.delivery, self.stock_level], [45, 43, 4, 4, 4]
        )
        self.db("BEGIN")
        work(self.dice.choice(DISTRICTS))
        self.db("COMMIT")
        return work.__name__

    def customer(self, d: int) -> int:
        if self.dice.random() < 0.4:
            return self.dice.randrange(self.people)
        rows = self.db(
            "SELECT c FROM customer WHERE w = ? AND d = ? AND last = ? ORDER BY first",
            self.w,
            d,
            f"last {self.dice.randrange(min(self.people, 100))}",
        )
        return int(rows[len(rows) // 2][0])

    def new_order(self, d: int) -> None:
        db, c = self.db, self.dice.randrange(self.people)
        wanted = self.dice.sample(range(self.item_count), self.dice.randint(5, 15))
        db(
            "SELECT c.last, w.tax FROM customer c JOIN warehouse w ON w.w = c.w WHERE c.w = ? AND c.d = ? AND c.c = ?",
            self.w,
            d,
            c,
        )
        ((o, _),) = db("SELECT next_o, tax FROM district WHERE w = ? AND d = ?", self.w, d)
        db("UPDATE district SET next_o = next_o + 1 WHERE w = ? AND d = ?", self.w, d)
        db("INSERT INTO orders VALUES (?, ?, ?, ?, NULL, ?)", self.w, d, o, c, len(wanted))
        db("INSERT INTO new_order VALUES (?, ?, ?)", self.w, d, o)
        for n, i in enumerate(wanted):
            ((price, _),) = db("SELECT price, name FROM item WHERE i = ?", i)
            ((quantity, _),) = db("SELECT quantity, data FROM stock WHERE w = ? AND i = ?", self.w, i)
            db(
                "UPDATE stock SET quantity = ?, ytd = ytd + ?, orders = orders + 1 WHERE w = ? AND i = ?",
                quantity - 5 + (91 if quantity < 15 else 0),
                5,
                self.w,
                i,
            )
            db("INSERT INTO line VALUES (?, ?, ?, ?, ?, NULL, ?, ?)", self.w, d, o, n, i, 5, 5 * price)

    def payment(self, d: int) -> None:
        db, c, amount = self.db, self.customer(d), self.dice.randint(100, 500_000)
        db("UPDATE warehouse SET ytd = ytd + ? WHERE w = ?", amount, self.w)
        db("UPDATE district SET ytd = ytd + ? WHERE w = ? AND d = ?", amount, self.w, d)
        db("SELECT * FROM customer WHERE w = ? AND d = ? AND c = ?", self.w, d, c)
        db(
            "UPDATE customer SET balance = balance - ?, payments = payments + 1, data = substr(? || data, 1, 400) "
            "WHERE w = ? AND d = ? AND c = ?",
            amount,
            f"{amount} ",
            self.w,
            d,
            c,
        )
        db("INSERT INTO history (w, d, c, amount) VALUES (?, ?, ?, ?)", self.w, d, c, amount)

    def status(self, d: int) -> None:
        ((o, _),) = self.db(
            "SELECT o, carrier FROM orders WHERE w = ? AND d = ? AND c = ? ORDER BY o DESC LIMIT 1",
            self.w,
            d,
            self.customer(d),
        )
        self.db("SELECT i, quantity, amount, delivered FROM line WHERE w = ? AND d = ? AND o = ?", self.w, d, o)

    def delivery(self, _district: int) -> None:
        db = self.db
        for d in DISTRICTS:
            ((o,),) = db("SELECT min(o) FROM new_order WHERE w = ? AND d = ?", self.w, d)
            if o is not None:
                db("DELETE FROM new_order WHERE w = ? AND d = ? AND o = ?", self.w, d, o)
                ((c,),) = db(
                    "UPDATE orders SET carrier = ? WHERE w = ? AND d = ? AND o = ? RETURNING c", 3, self.w, d, o
                )
                db("UPDATE line SET delivered = CURRENT_TIMESTAMP WHERE w = ? AND d = ? AND o = ?", self.w, d, o)
                ((total,),) = db("SELECT sum(amount) FROM line WHERE w = ? AND d = ? AND o = ?", self.w, d, o)
                db(
                    "UPDATE customer SET balance = balance + ?, deliveries = deliveries + 1 "
                    "WHERE w = ? AND d = ? AND c = ?",
                    int(total),
                    self.w,
                    d,
                    c,
                )

    def stock_level(self, d: int) -> None:
        ((o,),) = self.db("SELECT next_o FROM district WHERE w = ? AND d = ?", self.w, d)
        self.db(
            "SELECT count(DISTINCT s.i) FROM line l JOIN stock s ON s.w = l.w AND s.i = l.i "
            "WHERE l.w = ? AND l.d = ? AND l.o >= ? AND l.o < ? AND s.quantity < ?",
            self.w,
            d,
            o - 20,
            o,
            15,
        )
