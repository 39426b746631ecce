"""Clients at every node that move money between the groups of a sharded table, and auditors beside them."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Callable, Sequence
from itertools import count
from random import Random
from typing import Any

import phantomdb
from phantomdb.core.errors import PhantomError, RetryableConflict
from phantomdb.core.storage.transactions import ISOLATIONS
from tests.support.cluster.isolation_workload import NO_EFFECT
from tests.support.waiting import PATIENCE_S, until

ACCOUNTS, OPENING = 40, 100
DORMANT = 2000  # rows that only make the indexes worth using
PAUSE_S = 0.05
ACCOUNT = "SELECT id, balance, code FROM account"


class Bank:
    """Its clients run from now until check(). Each transfer also gives an account a new code, which is unique."""

    def __init__(self, urls: Sequence[str]) -> None:
        self._url, self._numbers = urls[0], count(ACCOUNTS)
        with phantomdb.connect(self._url) as db:
            db.sql(
                "CREATE TABLE account (id integer PRIMARY KEY, balance integer, code integer UNIQUE) "
                "PARTITION BY HASH (id)"
            )
            db.sql("CREATE INDEX ON account (balance)")
            db.sql(
                "CREATE TABLE transfer (id integer PRIMARY KEY, payer integer REFERENCES account, payee integer, "
                "amount integer) PARTITION BY HASH (id)"
            )
            db.sql(f"INSERT INTO account SELECT n, {OPENING}, n FROM generate_series(0, {ACCOUNTS - 1}) AS n")
            db.sql(f"INSERT INTO account SELECT -n, -1000000 - n, -n FROM generate_series(1, {DORMANT}) AS n")
            db.sql("ANALYZE account")
        self.outcomes: dict[int, tuple[str, str]] = {}  # by transfer: (isolation, "committed" or an error's code)
        self._failed: set[int] = set()
        self._audits: Counter[str] = Counter()
        self._problems: list[str] = []
        self._is_over = threading.Event()
        self._threads = [threading.Thread(target=self._work, args=(url, Random(url)), daemon=True) for url in urls]
        for thread in self._threads:
            thread.start()

    def _work(self, url: str, random: Random) -> None:
        with phantomdb.connect(url) as db:
            while not self._is_over.wait(PAUSE_S):
                step: Callable[[Any, str, Random], None] = random.choice([self._transfer, self._transfer, self._audit])
                try:
                    step(db, random.choice(ISOLATIONS), random)
                except PhantomError:
                    pass
                except Exception as error:
                    self._problems.append(repr(error))

    def _transfer(self, db: Any, isolation: str, random: Random) -> None:
        number, (payer, payee), amount = next(self._numbers), random.sample(range(ACCOUNTS), 2), random.randint(1, 9)
        may_commit = False
        try:
            with db.transaction(isolation=isolation) as txn:
                txn.sql("UPDATE account SET balance = balance - ?, code = ? WHERE id = ?", [amount, number, payer])
                txn.sql("UPDATE account SET balance = balance + ? WHERE id = ?", [amount, payee])
                txn.sql("INSERT INTO transfer VALUES (?, ?, ?, ?)", [number, payer, payee, amount])
                may_commit = True
            self.outcomes[number] = isolation, "committed"
        except PhantomError as error:
            self.outcomes[number] = isolation, error.code
            if not may_commit or isinstance(error, RetryableConflict) or error.code in NO_EFFECT:
                self._failed.add(number)

    def _audit(self, db: Any, isolation: str, random: Random) -> None:
        """At READ COMMITTED only one statement has one snapshot."""
        with db.transaction(isolation=isolation) as txn:
            rows = sorted(map(tuple, txn.sql(f"{ACCOUNT} WHERE id >= 0").fetchall()))
            assert sum(balance for _, balance, _ in rows) == ACCOUNTS * OPENING, f"money at {isolation}: {rows}"
            if isolation != "read committed":
                self._compare_indexes(txn, rows, random.sample(rows, 2))
        self._audits[isolation] += 1

    @staticmethod
    def _compare_indexes(txn: Any, rows: list[tuple[int, ...]], asked: list[tuple[int, ...]]) -> None:
        for at, column in ((1, "balance"), (2, "code")):
            for value in {row[at] for row in asked}:
                found = sorted(map(tuple, txn.sql(f"{ACCOUNT} WHERE {column} = ?", [value]).fetchall()))
                assert found == [row for row in rows if row[at] == value], f"the index of {column}: {found} of {rows}"

    def goes_on(self, commits: int = 3) -> None:
        def committed() -> int:
            assert not self._problems, self._problems
            return sum(outcome == "committed" for _, outcome in list(self.outcomes.values()))

        wanted = committed() + commits
        until(lambda: committed() >= wanted)

    def check(self) -> None:
        until(
            lambda: (
                self._problems
                or (
                    len(self._audits) == len(ISOLATIONS)
                    and all((isolation, "committed") in list(self.outcomes.values()) for isolation in ISOLATIONS)
                )
            )
        )
        self._is_over.set()
        for thread in self._threads:
            thread.join(PATIENCE_S)
            assert not thread.is_alive(), "a client hangs"
        assert not self._problems, self._problems
        print(Counter(self.outcomes.values()), self._audits)
        with phantomdb.connect(self._url) as db, db.transaction() as txn:
            rows = sorted(map(tuple, txn.sql(f"{ACCOUNT} WHERE id >= 0").fetchall()))
            transfers = txn.sql("SELECT * FROM transfer").fetchall()
            for column in ("balance", "code"):
                assert f"account_{column}" in str(txn.sql(f"EXPLAIN {ACCOUNT} WHERE {column} = 1").fetchall())
            self._compare_indexes(txn, rows, rows)
            used = [code for (code,) in txn.sql("SELECT code FROM account WHERE code >= 0 ORDER BY code")]
        assert used == sorted({code for _, _, code in rows}) and len(used) == ACCOUNTS
        kept = {number for number, *_ in transfers}
        assert kept >= {number for number, (_, outcome) in self.outcomes.items() if outcome == "committed"}
        assert not kept & self._failed
        balances = dict.fromkeys(range(ACCOUNTS), OPENING)
        for _, payer, payee, amount in transfers:
            balances[payer] -= amount
            balances[payee] += amount
        assert balances == {number: balance for number, balance, _ in rows}
