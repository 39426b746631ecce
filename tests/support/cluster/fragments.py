"""Twin databases for the tests of fragments, and random queries of tenants' tables."""

from __future__ import annotations

import random
import threading
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any
from unittest import mock

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.query.planning.foreign_changes import ForeignChanges
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups

SHOP = """
    CREATE TABLE org (id int PRIMARY KEY, name varchar(20), email text UNIQUE) PARTITION BY HASH (id);
    CREATE TABLE item (org int, id int, kind int, price numeric(10, 2), weight real, share numeric, sold timestamptz,
                       is_new boolean, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
    CREATE INDEX ON item (price);
    CREATE TABLE note (id int, org bigint, item int, body text, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
    CREATE TABLE kind (id int PRIMARY KEY, label text);
    INSERT INTO kind SELECT n, 'k' || n % 3 FROM generate_series(0, 7) n;
    INSERT INTO org SELECT n, 'o' || n % 7, 'e' || n FROM generate_series(0, 44) n WHERE n <> 5;
    INSERT INTO item SELECT n % 40, n, nullif(n % 11, 10), nullif(n % 997, 3) / 4.0, n % 13 / 2.0,
        round(n / 7.0, n % 3), timestamptz '2024-01-01 00:00Z' + n * interval '7 minutes', nullif(n % 3, 2) = 1
        FROM generate_series(1, 8000) n;
    INSERT INTO note SELECT n, n % 50, n * 41 % 8000, 'b' || n % 9 FROM generate_series(1, 600) n WHERE n % 50 <> 7;
    ANALYZE"""


class Twins:
    """`sharded` has four groups, and `whole` none. `asked` has the statements' requests, by (group, kind), and
    `answered_bytes` the size of their answers."""

    def __init__(self, sharded: phantomdb.Database, whole: phantomdb.Database, groups: LocalGroups) -> None:
        self.sharded, self.whole, self.groups = sharded, whole, groups
        self.asked: Counter[tuple[int, Read]] = Counter()
        self.answered_bytes = self.declined = 0
        read = groups.read

        def counted(requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
            answers = read(requests)
            for (group, request), answer in zip(requests, answers, strict=True):
                if not threading.current_thread().name.startswith(("phantomdb-cop", "phantomdb-statistics")):
                    kind = Read(request[0])
                    self.asked[group, kind] += 1
                    self.answered_bytes += len(answer)
                    self.declined += kind is Read.FRAGMENT and not answer
            return answers

        groups.read = counted

    def clear(self) -> None:
        with self.sharded.session() as admin:  # the thread may have another role
            admin.kv.put(b"k", b"v")  # at a new snapshot, nothing that was fetched before is used
        self.asked.clear()
        self.answered_bytes = self.declined = 0

    @property
    def kinds(self) -> set[Read]:
        return {kind for _, kind in self.asked}

    @property
    def asked_groups(self) -> set[int]:
        return {group for group, _ in self.asked}

    def sql(self, text: str) -> None:
        for database in (self.sharded, self.whole):
            database.sql(text)

    def compare(self, text: str, parameters: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """Returns the rows, which must be the same in both. The counts are those of a run that is already planned."""
        self.sharded.sql(text, parameters).fetchall()
        self.clear()
        found, expected = (database.sql(text, parameters).fetchall() for database in (self.sharded, self.whole))
        is_ordered = "ORDER BY" in text.rpartition(")")[2]
        assert found == expected if is_ordered else Counter(map(_hashable, found)) == Counter(map(_hashable, expected))
        return found


def _hashable(row: tuple[Any, ...]) -> tuple[Any, ...]:
    return tuple(repr(value) if isinstance(value, list | dict) else value for value in row)


@contextmanager
def twins_of(*definitions: str, **options: Any) -> Iterator[Twins]:
    with (
        mock.patch.object(ForeignChanges, "follow"),  # its timer would have a sample counted among a test's bytes
        phantomdb.open("/a", file_system=MemoryFileSystem(), **options) as sharded,
        phantomdb.open("/b", file_system=MemoryFileSystem(), **options) as whole,
    ):
        groups = LocalGroups(sharded.store, 4)
        try:
            shard_tables(sharded.queries.tables)
            twins = Twins(sharded, whole, groups)
            for text in definitions:
                twins.sql(text)
            yield twins
        finally:
            groups.close()


class TenantQueries:
    """Queries of the tables of SHOP. Their joins, subqueries and keys name the tenant's column or miss it by little."""

    _SOURCES = (  # each has the columns org and n
        "(SELECT id AS org, id % 5 AS n FROM org)",
        "(SELECT org, item % 7 AS n FROM note)",
        "(SELECT org, kind AS n FROM item WHERE id < 300)",
        "(SELECT kind AS org, org AS n FROM item WHERE id < 100)",
        "(SELECT id AS org, id % 3 AS n FROM kind)",
        "(SELECT org, count(*) % 4 AS n FROM note GROUP BY org)",
        "(SELECT org, max(id) % 4 AS n FROM note GROUP BY ROLLUP (org))",
        "(SELECT DISTINCT org, id % 2 AS n FROM note)",
        "(SELECT org, id % 6 AS n FROM note ORDER BY id LIMIT 30)",
        "(SELECT org, rank() OVER (PARTITION BY org ORDER BY id) AS n FROM note WHERE id < 200)",
        "(SELECT org, rank() OVER (PARTITION BY body ORDER BY id) AS n FROM note WHERE id < 60)",
        "(SELECT org, 1 AS n FROM note WHERE id < 40 UNION ALL SELECT id, 2 FROM org)",
        "(SELECT org, id % 3 AS n FROM note WHERE org = 3)",
    )

    def __init__(self, choose: random.Random) -> None:
        self._pick = choose.choice

    def _column(self, aliases: Sequence[str]) -> str:
        return f"{self._pick(aliases)}.{self._pick(['org', 'org', 'org', 'n'])}"

    def _condition(self, aliases: Sequence[str]) -> str:
        column, inner = self._column(aliases), f"{self._pick(self._SOURCES)} s"
        negation = self._pick(["", "NOT "])
        return self._pick(
            [
                f"{column} = {self._pick([3, 3, 4, 5, 7, 47])}",
                f"{column} = 3",
                f"{column} IN (3, 5, 11)",
                f"{column} IS NULL",
                f"{column} > 2",
                f"({column} = 3 OR {self._column(aliases)} = 4)",
                f"{column} = {self._column(aliases)}",
                f"{negation}EXISTS (SELECT FROM {inner} WHERE {self._column('s')} = {column} AND s.n > 1)",
                f"{column} {negation}IN (SELECT {self._column('s')} FROM {inner} WHERE s.n = 1)",
                f"(SELECT count(*) FROM note s WHERE s.org = {column}) > 11",
            ]
        )

    def query(self) -> str:
        aliases, source = ["a"], f"{self._pick(self._SOURCES)} a"
        for alias in "bc"[: self._pick([0, 1, 1, 2])]:
            kind = self._pick(["", "", "LEFT", "LEFT", "RIGHT", "FULL"])
            more = self._pick(
                ["", "", f" AND {alias}.n = {self._pick(aliases)}.n", f" AND {self._pick([alias, 'a'])}.org = 3"]
            )
            condition = f"{self._column([alias])} = {self._column(aliases)}{more}"
            source += f" {kind} JOIN {self._pick(self._SOURCES)} {alias} ON {condition}"
            aliases.append(alias)
        conditions = [self._condition(aliases) for _ in range(self._pick([0, 1, 1, 2]))]
        source += f" WHERE {' AND '.join(conditions)}" if conditions else ""
        one, other = self._column(aliases), self._column(aliases)
        return self._pick(
            [
                f"SELECT {one}, {other} FROM {source}",
                f"SELECT DISTINCT {one}, {other} FROM {source}",
                f"SELECT DISTINCT ON ({one}) {one}, {other} FROM {source} ORDER BY {one}, {other} DESC",
                f"SELECT count(*), sum({one}), min({other}), round(avg({other}), 6) FROM {source}",
                f"SELECT {one}, count(*), count(DISTINCT {other}), max({other}) FROM {source} GROUP BY 1",
                f"SELECT {one}, count({other}) FILTER (WHERE a.n > 1) FROM {source} GROUP BY ROLLUP ({one})",
                f"SELECT {one} AS x, {other} AS y FROM {source} ORDER BY x DESC, y LIMIT 7 OFFSET 2",
                f"SELECT {one}, count(*) OVER (PARTITION BY {other}) FROM {source}",
                f"SELECT {one}, (SELECT max(id) FROM item WHERE org = {other}) FROM {source}",
            ]
        )
