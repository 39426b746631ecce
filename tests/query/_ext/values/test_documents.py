"""The kernels of jsonb give the results and the errors of their plain definitions."""

from __future__ import annotations

from datetime import date
from decimal import Decimal
from functools import partial
from random import Random

import pytest

from phantomdb.query._ext.values import kernels as documents
from phantomdb.query.values import DOUBLE, NUMERIC
from phantomdb.query.values.casts import writer
from tests.support.oracles import documents as oracle
from tests.support.oracles.outcomes import assert_same

pytestmark = pytest.mark.seeds(3)

SCALARS = [None, True, False, 0, 1, 1.0, Decimal("1.00"), 2.5, "a", "b", "1", 'é"', date(2024, 2, 29)]
STEPS = ["a", "b", "0", "1", "-1", "-9", " +1", "1 ", "+", "", "٣", "2147483648", "0" * 21]


def part(chance: Random, depth: int) -> object:
    if depth == 0 or chance.random() < 0.3:
        return chance.choice(SCALARS)
    items = [part(chance, depth - 1) for _ in range(chance.choice([0, 1, 1, 2, 3, 10]))]
    return items if chance.random() < 0.5 else dict(zip(chance.sample(STEPS[:4], 4), items, strict=False))


def some_of(chance: Random, value: object) -> object:
    """Mostly a document that `value` contains."""
    if isinstance(value, dict):
        return {key: some_of(chance, item) for key, item in value.items() if chance.random() < 0.8}
    if isinstance(value, list):
        return [some_of(chance, item) for item in value if chance.random() < 0.9]
    return value if chance.random() < 0.9 else chance.choice(SCALARS)


def test_operators(seed):
    chance = Random(seed)
    for _ in range(700):
        one, step = oracle.outer(part(chance, 2)), chance.choice(STEPS)
        other = oracle.outer(some_of(chance, one) if chance.random() < 0.7 else part(chance, 1))
        steps = chance.choices([*STEPS, *STEPS[:5], None], k=chance.randint(0, 2))
        for name, *arguments in [
            ("text_of", one),
            ("kind_of", one),
            ("elements", one),
            ("index_of", step),
            ("field", one, step),
            ("has_key", one, step),
            ("element", one, chance.randint(-3, 3)),
            ("at_path", one, steps),
            ("without_keys", one, steps),
            ("without_path", one, steps),
            ("with_path", one, steps, other, chance.choice(["set", "replace", "before", "after"])),
            ("without_nulls", one),
            ("contains", one, other),
            ("concatenate_documents", one, other),
        ]:
            assert_same(getattr(documents, name), getattr(oracle, name), *arguments)


def test_numbers_keep_the_digits_of_their_text(seed):
    chance = Random(seed)
    for _ in range(200):
        text = chance.choice(["NaN", "-Infinity", *[f"{chance.randint(-999, 999)}e{chance.randint(-25, 25)}"] * 9])
        for write, value in (writer(DOUBLE), float(text)), (writer(NUMERIC), Decimal(text)):
            assert_same(partial(documents.number_of, write), oracle.converter_of_numbers(write), value)
