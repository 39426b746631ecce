"""A table's size changes no answer: for every registered function, the vector executor gives the row executor's value
or error, or hands the query back.

The calls come from the registry (tests/support/query/edges.py), so a new function is covered unasked. Their arguments
are columns with the edges of each type. Numerics are compared by value, and floats to 12 digits. The slow tier takes a
fixed sample of the types of each function; the long tier takes all, with more rows, drawn anew in each run.
"""

from __future__ import annotations

import math
import random
from collections import Counter
from collections.abc import Iterator, Sequence
from decimal import Decimal
from typing import Any

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import QueryError
from phantomdb.query.execution.queries import is_handed_back
from phantomdb.query.functions.registry import FunctionKind
from tests.support.query.edges import DEFINITIONS, EDGES, Signature, signatures

pytestmark = pytest.mark.slow

SIGNATURES = signatures()
PARTS = 8  # tests among which the functions are divided
GROUP_ROWS = 3  # of an aggregate's group, or a window's partition
_OF_BINDING = ("42883", "42804", "42809", "42846")  # the function does not take these types after all
_OF_AN_ORDER = ("mode", "percentile_cont", "percentile_disc")
_COLLECTING = ("array_agg", "string_agg", "json_agg", "jsonb_agg", "json_object_agg", "jsonb_object_agg", "first value")
Answer = list[tuple[Any, ...]] | Exception


class Executors:
    """Asks both executors about the rows of the table `cases`, in which those with the same `k` belong together."""

    def __init__(self, db: phantomdb.Database) -> None:
        self.sql = SqlSession(db.session())
        self.sql.execute(f"SET TimeZone = 'Europe/Berlin'; {DEFINITIONS}")
        self.counts: Counter[str] = Counter()

    def close(self) -> None:
        self.sql.session.close()

    def fill(self, types: Sequence[str], groups: Sequence[Sequence[Sequence[str | None]]]) -> None:
        sql = self.sql
        sql.execute("RESET phantomdb.executor")
        columns = "".join(f", a{position} {name}" for position, name in enumerate(types))
        sql.execute(f"DROP TABLE IF EXISTS cases; CREATE TABLE cases (k int, n int{columns}, PRIMARY KEY (k, n))")
        rows = [
            f"({', '.join([str(k), str(n), *map(_literal, row)])})"
            for k, group in enumerate(groups)
            for n, row in enumerate(group)
        ]
        sql.execute(f"INSERT INTO cases VALUES {', '.join(rows)}")

    def ask(self, executor: str, query: str, keys: range) -> Answer:
        cases = f"(SELECT * FROM cases WHERE k >= {keys.start} AND k < {keys.stop}) cases"
        self.sql.execute(f"SET phantomdb.executor = {executor}")
        try:
            return [tuple(row) for row in self.sql.execute(query.replace("{cases}", cases)).fetchall()]
        except Exception as error:
            return error

    def differences(self, query: str, keys: range) -> Iterator[tuple[int, Answer, Answer]]:
        """(k, the row executor's answer, the vector executor's). The keys are halved until neither has an error."""
        expected = self.ask("row", query, keys)
        if _state(expected) in _OF_BINDING:
            self.counts["refused"] += 1
            return
        found = self.ask("vector", query, keys) if isinstance(expected, list) or len(keys) == 1 else expected
        if isinstance(expected, list) and _is_same(expected, found):
            self.counts["values"] += len(keys)
        elif len(keys) > 1:
            yield from self.differences(query, keys[: len(keys) // 2])
            yield from self.differences(query, keys[len(keys) // 2 :])
        elif isinstance(found, QueryError) and is_handed_back(found):
            self.counts["handed back"] += 1
        elif isinstance(expected, Exception) and _state(expected) == _state(found):
            self.counts["errors"] += 1
        elif isinstance(expected, list) and not _is_same(expected, self.ask("row", query, keys)):
            self.counts["of the clock"] += 1
        else:
            yield keys[0], expected, found


def _state(answer: Answer) -> str:
    return answer.sqlstate if isinstance(answer, QueryError) else type(answer).__name__


def _literal(value: str | None) -> str:
    return "NULL" if value is None else "'" + value.replace("'", "''") + "'"


def _is_same(one: Any, other: Any) -> bool:
    if isinstance(one, list | tuple) and isinstance(other, list | tuple):
        return len(one) == len(other) and all(map(_is_same, one, other))
    if isinstance(one, float) and isinstance(other, float):
        return math.isclose(one, other, rel_tol=1e-12) or (math.isnan(one) and math.isnan(other))
    if isinstance(one, Decimal) and isinstance(other, Decimal):
        return f"{one:f}" == f"{other:f}"
    if isinstance(one, int) and one.bit_length() > 63:  # a document that was encoded gives these back as Decimal
        return bool(one == other)
    return type(one) is type(other) and bool(one == other)


def _queries(signature: Signature, chance: random.Random) -> list[str]:
    """The ways to call a function. In quotes, operators and the words of the language are names of functions, too."""
    name, columns = f'"{signature.name}"', [f"a{position}" for position in range(len(signature.types))]
    arguments = ", ".join(columns)
    if signature.kind is FunctionKind.SCALAR:
        calls = [f"{name}({arguments})"]
        if len(columns) > 1:  # many functions have a faster form for a constant
            position = chance.randrange(len(columns))
            columns[position] = f"{_literal(chance.choice(signature.values(position)))}::{signature.types[position]}"
            calls.append(f"{name}({', '.join(columns)})")
        return [f"SELECT {call} FROM {{cases}} ORDER BY k" for call in calls]
    if signature.kind is FunctionKind.TABLE:
        return [f"SELECT k, f.* FROM {{cases}}, {name}({arguments}) WITH ORDINALITY f ORDER BY k, ordinality"]
    window = f"SELECT {name}({arguments or '*'}) OVER (PARTITION BY k ORDER BY n) FROM {{cases}} ORDER BY k, n"
    if signature.kind is FunctionKind.WINDOW:
        return [window.replace("(*)", "()")]
    if signature.name in _OF_AN_ORDER:
        fraction = "" if len(columns) == 1 else "'{0,0.3,1}'::float8[]" if "[]" in signature.types[0] else "0.5"
        calls = [f"{name}({fraction}) WITHIN GROUP (ORDER BY {columns[-1]} {way})" for way in ("ASC", "DESC")]
        return [f"SELECT {call} FROM {{cases}} GROUP BY k ORDER BY k" for call in calls]
    if signature.name in _COLLECTING:
        constant = ", ','" * (len(columns) - 1)
        calls = [f"{name}({arguments} ORDER BY n)", f"{name}(DISTINCT a0{constant} ORDER BY a0 DESC)"]
    else:
        calls = [f"{name}({arguments or '*'})", *[f"{name}(DISTINCT a0)"] * (len(columns) == 1)]
    return [window, *[f"SELECT {call} FROM {{cases}} GROUP BY k ORDER BY k" for call in calls]]


def _failures(executors: Executors, signature: Signature, chance: random.Random, count: int) -> Iterator[str]:
    """Compares `count` calls, or as many groups."""
    values = [signature.values(position) for position in range(len(signature.types))]
    size = GROUP_ROWS if signature.kind in (FunctionKind.AGGREGATE, FunctionKind.WINDOW) else 1
    if size == 1 and len(values) == 1:
        groups = [[[value]] for value in chance.sample(values[0], min(count, len(values[0])))]
    else:
        groups = [[list(map(chance.choice, values)) for _ in range(size)] for _ in range(count if values else 1)]
    executors.fill(signature.types, groups)
    for query in _queries(signature, chance):
        for k, expected, found in executors.differences(query, range(len(groups))):
            yield f"{signature} of {groups[k]}: by rows {expected!r:.200}, by vectors {found!r:.200}; {query}"


@pytest.fixture
def executors() -> Iterator[Executors]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none", retention_s=0) as db:
        made = Executors(db)
        yield made
        made.close()


def _require_agreement(executors: Executors, chosen: Sequence[Signature], seed: int, count: int) -> None:
    failures = [
        failure
        for signature in chosen
        for failure in _failures(executors, signature, random.Random(f"{seed} {signature}"), count)
    ]
    assert not failures, f"with the seed {seed}:\n" + "\n".join(failures)
    assert executors.counts["values"] > 2 * executors.counts["handed back"], executors.counts


@pytest.mark.heavy
@pytest.mark.parametrize("part", range(PARTS))
def test_both_executors_agree_on_a_sample_of_each_function(executors: Executors, part: int) -> None:
    chosen = [random.Random(name).choice(SIGNATURES[name]) for name in sorted(SIGNATURES)[part::PARTS]]
    _require_agreement(executors, chosen, seed=0, count=4)


@pytest.mark.long(split=True)
@pytest.mark.seeds(4 * PARTS)
def test_both_executors_agree_on_all_types_of_each_function(executors: Executors, seed: int) -> None:
    everything = [signature for choices in SIGNATURES.values() for signature in choices]
    _require_agreement(executors, everything[seed % (4 * PARTS) :: 4 * PARTS], seed=seed, count=6)


# Numerics change their scale on the way, so these combine several steps.
_COMBINED = """
    a0 / a1 | floor(a0 / a1 * a1) | a0 / a1 = a1 / a0 | a0 / a1 + a0 | coalesce(a0 / nullif(a1, 0), a0, 0.5)
    | greatest(a0, a1, 1e20) | CASE WHEN a0 > a1 THEN sqrt(abs(a0)) ELSE a1 END | ARRAY[a0 / 3, a1] | a0 / 7 IN (a1, 1)
    | lag(a0, 1, a1 / 3) OVER (PARTITION BY k) | avg(a0) OVER (PARTITION BY k) * a1 | round(a0 / a1, 18)
    | (SELECT max(x) FROM (SELECT a0 UNION ALL SELECT a1 / 7) u(x)) | (a0 / a1)::numeric(30, 20)"""


@pytest.mark.heavy
@pytest.mark.parametrize(
    "types",
    [
        ("numeric(10,2)", "numeric(10,2)"),
        ("numeric(10,2)", "integer"),
        ("bigint", "numeric(10,2)"),
        pytest.param(("numeric", "numeric"), marks=pytest.mark.long),
        pytest.param(("numeric(38,18)", "numeric"), marks=pytest.mark.long),
    ],
    ids=" and ".join,
)
def test_both_executors_give_the_same_digits(executors: Executors, types: tuple[str, str]) -> None:
    chance = random.Random(str(types))
    groups = [[[chance.choice(EDGES[name][:-1]) for name in types]] for _ in range(8)]
    executors.fill(types, groups)
    for value in _COMBINED.split("|"):
        for k, expected, found in executors.differences(
            f"SELECT {value} FROM {{cases}} ORDER BY k", range(len(groups))
        ):
            pytest.fail(f"{value} of {groups[k]}: by rows {expected!r}, by vectors {found!r}")
    assert executors.counts["values"] > len(_COMBINED.split("|")), executors.counts


def test_every_type_that_a_function_takes_has_edges() -> None:
    taken = {name for choices in SIGNATURES.values() for signature in choices for name in signature.types}
    assert taken <= set(EDGES)
